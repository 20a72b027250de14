data=${DPKG_ROOT:-}/var/lib/swarmnet
case "$1" in
remove) : >"$data.removed" ;; # the next installation is no upgrade
purge)
  rm -f "$data.removed"
  if [ -d "$data" ]; then
    find "$data/" -xdev -mindepth 1 -delete
    rmdir "$data" 2>/dev/null || true # it may be a mount point
  fi
  ;;
0) ;;
*) exit 0 ;;
esac
if booted; then
  systemctl daemon-reload
fi
