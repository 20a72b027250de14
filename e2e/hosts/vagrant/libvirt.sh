#!/usr/bin/env bash
# Runs a command with a libvirtd and a Vagrant home of its own: libvirt.sh COMMAND…
# Their network has no way out, and their files are in memory. All of it ends with the command.
set -euo pipefail
[[ $$ == 1 ]] || exec unshare --pid --kill-child --mount-proc --net --uts --ipc "$0" "$@"

ip link set lo up
mount -n -t tmpfs -o mode=755 tmpfs /run
mount -n -t sysfs sysfs /sys
for dir in etc var; do
  mkdir -p /run/own/$dir/{upper,work}
  mount -n -t overlay overlay -o "lowerdir=/$dir,upperdir=/run/own/$dir/upper,workdir=/run/own/$dir/work" /$dir
done
for dir in /etc/libvirt /var/{cache,lib,log}/libvirt; do # they may have the machine's own guests
  mkdir -p "$dir"
  mount -n -t tmpfs -o mode=755 tmpfs "$dir"
done
mkdir /var/lib/libvirt/images
rm -f /etc/resolv.conf && touch /etc/resolv.conf
getent passwd libvirt-qemu >/dev/null || useradd --system --user-group libvirt-qemu # libvirtd looks it up

echo 'auth_unix_rw = "none"' >/etc/libvirt/libvirtd.conf
cat >/etc/libvirt/qemu.conf <<END
user = "root"
group = "root"
security_driver = "none"
cgroup_controllers = []
namespaces = []
stdio_handler = "file"
END
setpriv --bounding-set -sys_time,-sys_module,-sys_rawio libvirtd --daemon

unset "${!VAGRANT_@}" "${!LIBVIRT_@}"
export VAGRANT_HOME=/run/own/vagrant VAGRANT_DEFAULT_PROVIDER=libvirt VAGRANT_CHECKPOINT_DISABLE=1

# Emulated hosts on a busy machine stand still for seconds, and would take each other for dead. So their clocks run
# slower, if the machine is said to be slow.
if ((${SWARMNET_SLOW:-1} >= 5)); then
  mkdir $VAGRANT_HOME
  cat >$VAGRANT_HOME/Vagrantfile <<END
Vagrant.configure("2") do |config|
  config.vm.provider "libvirt" do |machine|
    machine.qemuenv LD_PRELOAD: Dir["/usr/lib/*/faketime/libfaketimeMT.so.1"].fetch(0)
    machine.qemuenv FAKETIME: "+0 x#{2.5 / $SWARMNET_SLOW}"
  end
end
END
fi
"$@"
exit # bash stays the first process, and reaps the orphans
