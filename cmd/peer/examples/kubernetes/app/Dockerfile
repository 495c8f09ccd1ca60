# The example's application. Your own image gets peer in the same way: it is one static file.
FROM busybox:1.37
COPY --from=peer /usr/bin/peer /usr/bin/peer
COPY --from=peer /usr/share/doc/peer/copyright /usr/share/doc/peer/copyright
COPY register serve work /usr/bin/
