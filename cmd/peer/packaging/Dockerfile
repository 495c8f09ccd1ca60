# An image of the agent. `peer help install` says how to build and run it.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags=-s -o /image/usr/bin/peer ./cmd/peer
RUN CGO_ENABLED=0 go run -trimpath ./cmd/peer/internal/licenses /image/usr/bin/peer /image/usr/share/doc/peer/copyright
RUN install -D -m 644 -t /image/etc/ssl/certs /etc/ssl/certs/ca-certificates.crt
# The agent's socket, and the data that it keeps.
RUN install -d -o 65532 -g 65532 /image/run/peer /image/var/lib/peer

FROM scratch
LABEL org.opencontainers.image.title="peer"
LABEL org.opencontainers.image.description="Cluster membership, service discovery and distributed locks"
LABEL org.opencontainers.image.source="https://github.com/peerhq/peer"
LABEL org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /image /
USER 65532:65532
ENV PATH=/usr/bin PEER_DATA_DIR=/var/lib/peer
VOLUME /var/lib/peer
HEALTHCHECK --interval=10s CMD ["peer", "health", "--docker"]
ENTRYPOINT ["peer"]
CMD ["agent"]
