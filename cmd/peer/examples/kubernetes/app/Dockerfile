# The example's application. Your own image gets peer in the same way: it is one static file.
FROM busybox:1.37
COPY --from=peer /usr/bin/peer /usr/bin/peer
COPY register serve work /usr/bin/
