#!/bin/sh
# Runs after a removal, after an upgrade, and when dpkg purges: then nothing stays.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
if [ "$1" = purge ]; then
	rm -rf /etc/peer /var/lib/peer /run/peer
	# A user with another home was there before the package.
	[ "$(getent passwd peer | cut -d: -f6)" = /var/lib/peer ] || exit 0
	# userdel refuses while a process of the user runs. Then the user stays.
	userdel peer || exit 0
	! getent group peer >/dev/null || groupdel peer
fi
