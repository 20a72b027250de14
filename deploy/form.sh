# shellcheck shell=bash
# The scripts for Vagrant and Kind read this file. They define `swarmnet_on NODE ARG…`, which runs swarmnet on a node.
# It must pass its standard input on.

# form NODE=ADDRESS… makes the nodes managers of one cluster, and publishes a service. It skips what is done already.
# It fails unless the service answers at each address within SWARMNET_WAIT seconds.
form() {
  local first=${1%%=*} node state token url error deadline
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
  deadline=$((SECONDS + ${SWARMNET_WAIT:-180}))
  for node; do
    url=http://${node#*=}:8080
    # A node asks, because your machine may have no route to them.
    until error=$(swarmnet_on "$first" probe get "$url" 2>&1); do
      if ((SECONDS >= deadline)); then
        echo "The service web does not answer at $url (${error##*$'\n'}): run swarmnet doctor on ${node%%=*}" >&2
        return 1
      fi
      sleep 1
    done
    echo "The service web answers at $url"
  done
} </dev/null
