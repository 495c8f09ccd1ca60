# The application of compose.yaml. Its first stage is that of the agent's image, so Docker compiles
# peer only once. With that image in a registry, COPY --from=IMAGE /usr/bin/peer is enough.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags=-s -o /image/usr/bin/peer ./cmd/peer
RUN CGO_ENABLED=0 go run -trimpath ./cmd/peer/internal/licenses /image/usr/bin/peer /image/usr/share/doc/peer/copyright
RUN install -D -m 644 -t /image/etc/ssl/certs /etc/ssl/certs/ca-certificates.crt
RUN install -d -o 65532 -g 65532 /image/run/peer /image/var/lib/peer

FROM busybox:1.37
COPY --from=build /image /
COPY cmd/peer/examples/compose/app cmd/peer/examples/compose/lead /usr/bin/
USER 65532:65532
CMD ["app"]
