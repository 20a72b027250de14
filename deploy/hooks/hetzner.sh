#!/bin/sh
# A floating-hook for Hetzner Cloud: hetzner.sh NAME IP [IP]
# It assigns the project's Floating IPs with these addresses to this server, and needs curl and jq.
# The token file holds an API token with write permission. Let only root read it.
set -eu

token_file=${HCLOUD_TOKEN_FILE:-/etc/swarmnet/hetzner-token}
endpoint=${HCLOUD_ENDPOINT:-https://api.hetzner.cloud/v1}
metadata=${HCLOUD_METADATA:-http://169.254.169.254/hetzner/v1/metadata}

# `swarmnet address ls` shows the last line.
fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# field [OPTION…] FILTER reads the last reply.
field() { printf '%s' "$reply" | jq -r "$@"; }

# api PATH [OPTION…] sets reply. It waits while another action locks the IP, until the daemon ends the hook. If the API
# is busy or cannot be reached, it tries five times.
api() {
  path=$1 failures=0
  shift
  while :; do
    # As an argument, the token would be visible to all users.
    reply=$(printf 'Authorization: Bearer %s\n' "$token" |
      curl -sS --max-time 10 -w '%{http_code}' -H @- "$@" "$endpoint/$path") || reply=000
    status=${reply#"${reply%???}"} reply=${reply%???}
    code=$(field -e '.error.code // "none"' 2>/dev/null) || code=
    case $status:$code in
      000:* | 429:* | 5??:*)
        [ $((failures += 1)) -lt 5 ] || fail "the API is not available: status $status${code:+, $code}"
        ;;
      *:none) return ;;
      *:) fail "the API's reply to $path is not JSON" ;;
      *:locked | *:conflict) field .error.message ;;
      *) fail "$code: $(field .error.message)" ;;
    esac
    sleep 1
  done
}

# look_up IP sets found to "ID SERVER". For IPv6, the API lists the /64 that contains the address.
look_up() {
  page=1
  while [ "$page" != null ]; do
    api "floating_ips?per_page=50&page=$page"
    # shellcheck disable=SC2016 # variables of jq
    found=$(field --arg ip "$1" '
      def groups: split("::") | map(split(":")) | .[0] + [range(8 - (add | length)) | "0"] + .[1];
      def key: split("/")[0] | if contains(":") then groups[:4] else . end;
      .floating_ips[] | select((.ip | key) == ($ip | key)) | "\(.id) \(.server)"')
    [ -z "$found" ] || return 0
    page=$(field .meta.pagination.next_page)
  done
  fail "$1 is no Floating IP of the token's project"
}

# assign ID returns when the action has succeeded.
assign() {
  api "floating_ips/$1/actions/assign" -H 'Content-Type: application/json' -d "{\"server\": $server}"
  while [ "$(field .action.status)" = running ]; do
    sleep 0.5
    api "actions/$(field .action.id)"
  done
  [ "$(field .action.status)" = success ] || fail "the assignment failed: $(field .action.error.message)"
}

[ $# -ge 2 ] || fail "usage: $0 NAME IP [IP]"
shift
for program in curl jq; do
  command -v "$program" >/dev/null || fail "$program is not installed"
done
token=$(cat "$token_file")
server=$(curl -fsS --noproxy '*' --max-time 5 "$metadata/instance-id")
case $server in
  '' | *[!0-9]*) fail "$metadata does not tell the id of this server" ;;
esac

for ip; do
  look_up "$ip"
  # Most runs are repeats, and the API limits the calls per hour.
  [ "${found#* }" = "$server" ] || assign "${found% *}"
done
