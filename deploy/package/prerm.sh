# An upgrade stops nothing. dpkg deletes the data later, if it purges; rpm has no such step.
case "$1" in
remove) set -- --keep-data ;;
0) set -- ;;
*) exit 0 ;;
esac
config=
[ ! -f /etc/swarmnet/daemon.yaml ] || config=/etc/swarmnet/daemon.yaml
set -- "$@" --config="$config"

if booted; then
  /usr/bin/swarmnet daemon reset --check "$@" >/dev/null
  for backup in swarmnet-backup swarmnet-restic; do
    systemctl stop $backup.timer $backup.service || true
    rm -f /var/lib/systemd/timers/stamp-$backup.timer
  done
  /usr/bin/swarmnet daemon shutdown --config="$config" >/dev/null || true # the reset ends what is left
  systemctl stop swarmnet.service swarmnet-shutdown.service
  # A host on which swarmnet cannot work must still be able to remove it.
  /usr/bin/swarmnet daemon reset --force "$@" || echo "swarmnet: reboot this host to remove the rest" >&2
  systemctl reset-failed swarmnet.service swarmnet-backup.service swarmnet-restic.service 2>/dev/null || true
elif live && [ -d /run/swarmnet ]; then
  /usr/bin/swarmnet daemon reset "$@"
fi
autostart disable swarmnet.service
autostart disable swarmnet-backup.timer
autostart disable swarmnet-restic.timer
