#!/bin/sh
# Runs after a removal, after an upgrade, and when dpkg purges. A purge also deletes the settings,
# the data and the user.
set -e
# After dpkg's "remove" the units stay enabled for the next installation, as the settings stay.
# rpm has no purge. systemctl cannot disable a unit whose file is gone.
if [ "$1" = purge ] || [ "$1" = 0 ]; then
	rm -f /etc/systemd/system/*.wants/peer.service /etc/systemd/system/*.wants/peer-elect@*.service
	for link in /etc/systemd/system/*.service.d/*.conf; do
		[ "$(readlink "$link")" != /usr/lib/peer/redis-switch.conf ] || rm -f "$link"
	done
fi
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
