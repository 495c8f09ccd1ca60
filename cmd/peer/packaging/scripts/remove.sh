#!/bin/sh
# Runs before a removal, which dpkg calls "remove" and rpm 0, and before an upgrade.
set -e
[ "$1" = remove ] || [ "$1" = 0 ] || exit 0
[ -d /run/systemd/system ] || exit 0
# Debian's wrapper asks policy-rc.d first.
invoke=$(command -v deb-systemd-invoke || echo systemctl)
# Stop the election candidates first: they may need the agent to release their locks.
"$invoke" stop 'peer-elect@*.service'
"$invoke" stop peer.service
"$invoke" stop peer-shutdown.service
