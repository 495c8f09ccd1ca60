#!/bin/sh
# Runs after an installation and after an upgrade, of the deb and of the rpm. It
# does not start the agent, which has no gossip key yet, and does not restart
# peer-elect@ units, because that would interrupt their work.
set -e
systemd-sysusers peer.conf
# Create the data directory now, so that a key can be put there before the first start.
install -d -m 700 -o peer -g peer /var/lib/peer
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	# With invalid settings the agent would not start again.
	if runuser -u peer -- env -i /usr/bin/peer config validate >/dev/null; then
		# Debian's wrapper asks policy-rc.d first.
		invoke=$(command -v deb-systemd-invoke || echo systemctl)
		"$invoke" try-restart peer.service || true # systemd keeps trying
	else
		echo 'A running agent is not restarted. Correct the settings, then: systemctl try-restart peer' >&2
	fi
fi
