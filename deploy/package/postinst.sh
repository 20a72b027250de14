# dpkg passes "configure" and the former version, even if that was removed since. rpm passes the number of versions.
removed=${DPKG_ROOT:-}/var/lib/swarmnet.removed
case "$1:${2:-}" in
configure: | 1:*) action=restart ;;
configure:* | [2-9]:*) if [ -e "$removed" ]; then action=restart; else action=try-restart; fi ;;
*) exit 0 ;;
esac
[ $action = try-restart ] || autostart enable swarmnet.service
rm -f "$removed"
booted || exit 0

systemctl daemon-reload
if [ -f /etc/systemd/system/swarmnet.service ] || [ -e /usr/local/bin/swarmnet ]; then
  echo "swarmnet: an installation by hand hides this package: delete /etc/systemd/system/swarmnet*.service and" \
    "/usr/local/bin/swarmnet, then run: systemctl reenable swarmnet && systemctl restart swarmnet" >&2
fi
if [ -f /etc/systemd/system/swarmnet-restic.service ]; then
  echo "swarmnet: an installation by hand hides this package's backup script, which also saves folders: delete" \
    "/etc/systemd/system/swarmnet-restic.service and /usr/local/sbin/swarmnet-restic, then run:" \
    "systemctl daemon-reload" >&2
fi
if [ -x /usr/sbin/policy-rc.d ]; then
  /usr/sbin/policy-rc.d swarmnet restart || [ $? != 101 ] || exit 0
fi
systemctl $action swarmnet.service || echo "swarmnet: the daemon does not start: see journalctl -u swarmnet" >&2
