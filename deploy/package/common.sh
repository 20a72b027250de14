#!/bin/sh
# Each script of the deb and the rpm begins with this part.
set -e
unset SWARMNET_HOST
export SWARMNET_CONTEXT=default

# live succeeds if the package is on the running system, and not in an image or a chroot.
live() {
  [ -z "${DPKG_ROOT:-}" ] && [ "$(stat -c %d:%i /)" = "$(stat -Lc %d:%i /proc/1/root 2>/dev/null)" ]
}

# booted succeeds if systemd runs this system.
booted() {
  live && [ -d /run/systemd/system ]
}

# autostart enables or disables the start of a unit at boot. It needs no running systemd.
autostart() {
  if command -v systemctl >/dev/null; then
    systemctl --quiet --root="${DPKG_ROOT:-/}" "$1" "$2" || true # the unit may be masked
  fi
}
