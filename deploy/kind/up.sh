#!/usr/bin/env bash
# Makes a Kind cluster, runs swarmnet on its nodes and publishes a service: up.sh package|daemonset
# SWARMNET_KIND_IMAGE names the image of a new cluster's nodes.
set -euo pipefail
cd "$(dirname "$0")"
. ../form.sh

way=${1:-} cluster=${KIND_CLUSTER_NAME:-swarmnet}
case $way in
package) suffix=deb ;;
daemonset) suffix=image.tar ;;
*) echo "usage: $0 package|daemonset" >&2 && exit 2 ;;
esac
arch=$(docker version --format '{{.Server.Arch}}')
files=(../../dist/swarmnet_*_"$arch.$suffix")
[[ -f ${files[0]} ]] || { echo "dist/ has no $suffix for $arch: run make release" >&2 && exit 1; }

kind get clusters | grep -Fx "$cluster" >/dev/null ||
  kind create cluster --name "$cluster" --config cluster.yaml --image "${SWARMNET_KIND_IMAGE:-}"
nodes=()
for node in $(kind get nodes --name "$cluster" | sort); do
  nodes+=("$node=$(docker inspect --format '{{.NetworkSettings.Networks.kind.IPAddress}}' "$node")")
done

if [[ $way == package ]]; then
  for node in "${nodes[@]%%=*}"; do
    docker cp "${files[0]}" "$node:/root/swarmnet.deb"
    docker exec "$node" dpkg --force-confold -i /root/swarmnet.deb
    docker exec "$node" systemctl restart swarmnet # the image's policy-rc.d may forbid packages to do it
  done
  swarmnet_on() { docker exec -i "$1" swarmnet "${@:2}"; }
else
  kube() { kubectl --context "kind-$cluster" --namespace swarmnet "$@"; }
  image=$(docker load --quiet --input "${files[0]}" | sed -n 's/^Loaded image: //p')
  kind load docker-image --name "$cluster" "$image"
  sed "s|swarmnet:kind|$image|" daemonset.yaml | kube apply -f -
  kube rollout status daemonset/swarmnet --timeout 5m
  swarmnet_on() { kube exec -i "$(kube get pods --field-selector "spec.nodeName=$1" -o name)" -- swarmnet "${@:2}"; }
fi
form "${nodes[@]}"
