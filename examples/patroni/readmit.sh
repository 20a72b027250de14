#!/bin/sh
# Lets an etcd member that has lost its data join again, with an empty volume. It runs in a healthy member:
#
#   swarmnet exec -i pg_etcd.1 sh -s etcd-2 <readmit.sh
#
# The others remember what the member has stored, so it needs a new ID. The script is safe to repeat.
set -eu
name=${1-}
peer=http://$name:2380
members=http://127.0.0.1:2379/v2/members

case ,$ETCD_INITIAL_CLUSTER, in
*",$name=$peer,"*) ;;
*) echo "\"$name\" is not a member: expected a name such as etcd-2" >&2; exit 2 ;;
esac

request() { curl -fsS --max-time 5 "$@"; }

readmit() {
  request -o /dev/null http://127.0.0.1:2379/health || return
  list=$(request $members) || return
  entry=$(echo "$list" | tr '{' '\n' | grep -F "\"$peer\"")
  case $entry in
  *'"name":""'*) ;; # it has its new ID, and has not started yet
  *)
    if request -o /dev/null "http://$name:2379/version" 2>/dev/null; then
      echo "$name is running, so nothing was changed"
      return
    fi
    if [ "$entry" ]; then
      id=${entry#*'"id":"'}
      request -X DELETE "$members/${id%%'"'*}" || return
    fi
    request -o /dev/null -H 'Content-Type: application/json' -d "{\"peerURLs\": [\"$peer\"]}" $members || return
    ;;
  esac
  echo "$name can join with an empty volume"
}

# etcd refuses changes during an election, and for 5 s after a member has connected.
for _ in 1 2 3 4 5 6 7 8 9 10; do
  if readmit; then exit; fi
  sleep 2
done
echo "cannot readmit $name: check that both other members are healthy, and try again" >&2
exit 1
