data=${DPKG_ROOT:-}/var/lib/swarmnet
case "$1" in
remove) : >"$data.removed" ;; # the next installation is no upgrade
purge)
  rm -f "$data.removed"
  if [ -d "$data" ]; then
    (cd "$data" && find . -xdev -mindepth 1 ! -path ./volumes ! -path './volumes/*' -delete)
    rmdir "$data/volumes" 2>/dev/null || [ ! -e "$data/volumes" ] || echo "swarmnet: the volumes in $data/volumes stay" >&2
    rmdir "$data" 2>/dev/null || true # it may have volumes, or be a mount point
  fi
  ;;
0) ;;
*) exit 0 ;;
esac
if booted; then
  systemctl daemon-reload
fi
