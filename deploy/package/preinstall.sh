#!/bin/sh
# Makes the user that runs the service, before files are unpacked that belong to it.
set -e
if grep -q '^twgd:' /etc/passwd; then
	exit 0
fi
useradd --system --user-group --no-create-home --home-dir /var/lib/twgd --shell /usr/sbin/nologin twgd
# If root has run twgd before, the service takes over that state. systemd would not correct the
# owner of the contents once the package has changed that of the directory.
if [ -d /var/lib/twgd ] && [ ! -L /var/lib/twgd ] && [ "$(stat -c %u /var/lib/twgd)" = 0 ]; then
	chown -hR twgd:twgd /var/lib/twgd
	chmod 750 /var/lib/twgd
fi
