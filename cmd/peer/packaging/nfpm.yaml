# What the deb and the rpm consist of. .ci/release makes them: it sets the variables and
# generates what is in dist/build.
name: peer
version: ${VERSION}
arch: ${ARCH}
section: net
# Debian requires an email address. This one is reserved (RFC 2606) and takes no mail: see homepage.
maintainer: The peer project <packages@peer.invalid>
homepage: https://github.com/peerhq/peer
license: Apache-2.0
description: |
  Cluster membership, service discovery and distributed locks
  One agent on each host knows the others by gossip and balances load among
  their services. Commands run under locks that are kept in Redis.
umask: 0o022
depends: [systemd]
contents:
  - {src: dist/build/peer, dst: /usr/bin/peer}
  - {src: cmd/peer/packaging/systemd/peer.yaml, dst: /etc/peer/peer.yaml, type: config|noreplace}
  - {src: cmd/peer/packaging/systemd/peer.service, dst: /usr/lib/systemd/system/peer.service}
  - {src: cmd/peer/packaging/systemd/peer-shutdown.service, dst: /usr/lib/systemd/system/peer-shutdown.service}
  - {src: cmd/peer/packaging/systemd/peer-elect@.service, dst: /usr/lib/systemd/system/peer-elect@.service}
  - {src: cmd/peer/packaging/systemd/redis-switch.conf, dst: /usr/lib/peer/redis-switch.conf}
  - {dst: /etc/peer/elect, type: dir}
  - {src: cmd/peer/packaging/systemd/peer.sysusers, dst: /usr/lib/sysusers.d/peer.conf}
  - {src: cmd/peer/packaging/completion/peer.bash, dst: /usr/share/bash-completion/completions/peer}
  - {src: cmd/peer/packaging/completion/peer.fish, dst: /usr/share/fish/vendor_completions.d/peer.fish}
  - {src: cmd/peer/packaging/completion/_peer, dst: /usr/share/zsh/vendor-completions/_peer, packager: deb}
  - {src: cmd/peer/packaging/completion/_peer, dst: /usr/share/zsh/site-functions/_peer, packager: rpm}
  - {src: dist/build/man, dst: /usr/share/man, type: tree}
  - {src: dist/build/examples, dst: /usr/share/doc/peer/examples, type: tree}
  - {src: CHANGELOG.md, dst: /usr/share/doc/peer/CHANGELOG.md}
  - {src: dist/build/licenses.txt, dst: /usr/share/doc/peer/copyright}
scripts:
  postinstall: cmd/peer/packaging/scripts/installed.sh
  preremove: cmd/peer/packaging/scripts/remove.sh
  postremove: cmd/peer/packaging/scripts/removed.sh
rpm:
  buildhost: localhost
