# shellcheck shell=bash
# The scripts for Vagrant and Kind read this file. They define `swarmnet_on NODE ARG…`, which runs swarmnet on a node.
# It must pass its standard input on.

# form NODE=ADDRESS… makes the nodes managers of one cluster, and publishes a service. It skips what is done already.
form() {
  local first=${1%%=*} node state token
  for node; do
    state=$(swarmnet_on "${node%%=*}" cluster info --format '{{.State}}')
    if [[ $state != inactive ]]; then
      continue
    elif [[ $node == "$1" ]]; then
      swarmnet_on "$first" cluster init --advertise-addr "${1#*=}" >/dev/null
    else
      token=$(swarmnet_on "$first" cluster join-token -q --expires 10m --uses 1 manager)
      swarmnet_on "${node%%=*}" cluster join --advertise-addr "${node#*=}" --token-file - "${1#*=}" <<<"$token"
    fi
  done
  swarmnet_on "$first" service inspect web >/dev/null 2>&1 ||
    swarmnet_on "$first" service create --name web --replicas $# --publish 8080:80 -- swarmnet whoami
  printf 'The service web answers at http://%s:8080\n' "${@#*=}"
} </dev/null
