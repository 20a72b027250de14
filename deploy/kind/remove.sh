#!/usr/bin/env bash
# Deletes the DaemonSet of up.sh, and all that it has put on the nodes. The Kind cluster stays.
set -euo pipefail
cd "$(dirname "$0")"
[[ $# == 0 ]] || { echo "usage: $0" >&2 && exit 2; }
kube() { kubectl --context "kind-${KIND_CLUSTER_NAME:-swarmnet}" --namespace swarmnet "$@"; }

image=$(kube get namespace swarmnet --output 'jsonpath={.metadata.annotations.image}')
nodes=$(kube get nodes --output 'jsonpath={.items[*].metadata.name}')
kube delete daemonset,job --all --cascade=foreground
for node in $nodes; do
  sed "s|NODE|$node|; s|swarmnet:kind|$image|" cleanup.yaml | kube create -f -
done
kube wait job --all --for condition=Complete --timeout 5m
kube delete namespace swarmnet
