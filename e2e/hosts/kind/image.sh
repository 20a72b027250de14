#!/usr/bin/env bash
# Makes an image for Kind's nodes from packages: image.sh DIR
# It writes DIR/node.tar for `docker load`, and the files for dockerd.sh into DIR/engine.
set -euo pipefail
umask 022
kubernetes=1.34.3
here=$(dirname "$0")
command -v micromamba >/dev/null || { echo "Kubernetes comes from conda-forge: install micromamba" >&2 && exit 1; }
mkdir -p "$1"
dir=$(realpath "$1") arch=$(dpkg --print-architecture)
work=$(mktemp -d "$dir/work.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT

# once NAME COMMAND… makes DIR/NAME unless it exists. The command gets the path to write as its last argument.
once() {
  [[ -d $dir/$1 ]] || { "${@:2}" "$work/$1" </dev/null && mv "$work/$1" "$dir/$1"; }
}
# Debian 12's Docker cannot start a privileged container if it lacks a capability, and its etcd is too old.
debian() { unshare --mount mmdebstrap --quiet --variant="$1" --include="$2" trixie "$3"; }
conda() {
  micromamba create --quiet --yes --override-channels --channel conda-forge --no-deps --prefix "$1" \
    kubernetes-{server,node,client}=$kubernetes
}
packages=systemd-sysv,conntrack,iptables,nftables,iproute2,ethtool,mount,kmod,procps,busybox-static
once engine debian extract base-files,busybox-static,docker.io,etcd-server,iptables
once debian debian apt $packages,containerd,runc,containernetworking-plugins
once kubernetes-$kubernetes conda
ln -sfn kubernetes-$kubernetes "$dir/kubernetes"
bin=$dir/kubernetes/bin root=$work/root
for tool in ip{,6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "$dir/engine/usr/sbin/$tool"; done

# archive ROOT CONFIG NAME… prints an image of one layer in the format of `docker save`.
archive() {
  local parts names
  parts=$(mktemp -d "$work/parts.XXXXXX") names=$(printf '"%s",' "${@:3}")
  tar -C "$1" --numeric-owner -cf "$parts/layer.tar" .
  printf '{"os":"linux","architecture":"%s","config":%s,"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$arch" "$2" "$(sha256sum <"$parts/layer.tar" | cut -d ' ' -f 1)" >"$parts/config.json"
  echo "[{\"Config\":\"config.json\",\"RepoTags\":[${names%,}],\"Layers\":[\"layer.tar\"]}]" >"$parts/manifest.json"
  tar -C "$parts" -c manifest.json config.json layer.tar
}

# pods NAME PATTERN writes the directory NAME as the image for all of kubeadm's images that match the pattern.
pods() {
  local to=$work/$1 names
  mkdir -p "$to"/{usr/bin,tmp}
  ln -s usr/bin usr/lib usr/lib64 "$to/"
  cp "$root/usr/bin/busybox" "$to/usr/bin/"
  ln -s busybox "$to/usr/bin/sh"
  (cd "$root" && cp -a --parents usr/lib64 usr/lib/*-linux-gnu/{ld-*,lib{c,dl,m,pthread,resolv}.so*} "$to")
  mapfile -t names < <(grep -E "$2" <<<"$images")
  archive "$to" "{\"Env\":[\"$path\"],\"Entrypoint\":[\"stand-in\"]}" "${names[@]}" >"$root/kind/$1.tar"
}

cp -a "$dir/debian" "$root"
cp -r "$here/node/." "$root/"
cp "$bin"/{kubeadm,kubelet,kubectl} "$root/usr/bin/"
echo -n v$kubernetes >"$root/kind/version"
images=$("$bin/kubeadm" config images list --kubernetes-version v$kubernetes)
path=PATH=/usr/local/bin:/usr/sbin:/usr/bin

mkdir -p "$work"/{all-nodes,control-plane}/usr/local/bin "$work/all-nodes/www"
cp "$bin/kube-proxy" "$here/stand-in" "$work/all-nodes/usr/local/bin/"
touch "$work"/all-nodes/www/{health,ready}
(cd "$root" && cp -a --parents usr/sbin/xtables-nft-multi usr/lib/*-linux-gnu/{xtables,lib{xtables,mnl,nftnl}.so*} \
  "$work/all-nodes")
for tool in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$work/all-nodes/usr/sbin/$tool"; done
pods all-nodes 'kube-proxy|pause|coredns'

cp "$bin"/kube-{apiserver,controller-manager,scheduler} "$here/etcd" "$work/control-plane/usr/local/bin/"
cp "$dir/engine/usr/bin/etcd" "$work/control-plane/usr/local/bin/etcd-3.5"
pods control-plane 'kube-(apiserver|controller-manager|scheduler)|etcd'

sed -i "s|PAUSE|$(grep pause <<<"$images")|" "$root/etc/containerd/config.toml"
: >"$root/etc/machine-id"
systemctl --quiet --root="$root" enable containerd kubelet pod-network
# Most of these would act on the kernel, which is this machine's.
systemctl --quiet --root="$root" mask systemd-modules-load systemd-binfmt systemd-pstore systemd-sysctl modprobe@ \
  systemd-journald-audit.socket proc-sys-fs-binfmt_misc.automount dev-hugepages.mount sys-kernel-{debug,tracing}.mount \
  timers.target getty.target
archive "$root" "{\"Env\":[\"$path\",\"container=docker\",\"SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1\"],
  \"Entrypoint\":[\"/usr/local/bin/boot\"],\"StopSignal\":\"SIGRTMIN+3\"}" swarmnet-node:e2e >"$work/node.tar"
mv "$work/node.tar" "$dir/"
