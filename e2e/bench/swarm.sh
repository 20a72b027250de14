# shellcheck shell=bash
# `make e2e-vm SUITE=bench-swarm` runs this in a virtual machine whose clock counts instructions. Each side has a switch, a client,
# and two hosts with a task each, t1 and t2. Ports 8001 and 8002 lead to them. The task caller is on the first host.
set -eu
shopt -s inherit_errexit
services=('t1 1 -p 8001:80' 't2 2 -p 8002:80' 'caller 1')
mkdir -p /run/netns
at() { nsenter --net="/run/netns/$side-$1" "${@:2}"; }
name() { ln -sfn "$2" "/run/netns/$side-$1"; }
await() {
  for _ in {1..60}; do sleep 2 && "$@" 2>/dev/null && return; done
  "$@"
}

# addressOf takes a namespace, and the beginning of one of its addresses.
addressOf() { at "$1" ip -4 -o address | grep -om1 " $2[0-9.]*/" | tr -d ' /'; }

# requests takes a task and a port that leads to it. It prints how many requests a second nginx answers there.
requests() {
  cat >/tmp/nginx.conf <<END
user root; pid /tmp/nginx.pid; events {}
http { access_log off; keepalive_requests 1000000; server { listen 80; root /usr/share/nginx/html; } }
END
  at "$1" nginx -e stderr -c /tmp/nginx.conf
  at client wrk -t1 -c8 -d1 "http://192.0.2.1:$2/" >/tmp/wrk.log
  kill -QUIT "$(cat /tmp/nginx.pid)"
  await test ! -e /tmp/nginx.pid
  awk '/Non-2xx|errors/ { print >"/dev/stderr"; exit 1 } /^Requests.sec/ { print $2 }' /tmp/wrk.log
}

# plug takes a switch, a new namespace, and the end of its address.
plug() {
  ip netns add "$side-$2"
  at "$1" ip link add "to-$2" master lan up type veth peer name eth0 netns "$side-$2"
  printf '%s\n' 'link set lo up' 'link set eth0 up' "addr add 192.0.2.$3/24 dev eth0" | at "$2" ip -batch -
}
addSwitch() {
  ip netns add "$side-$1"
  at "$1" ip link add lan up type bridge
}

# measure takes the virtual IPs of t1 and t2. The tasks are in the same /24.
measure() {
  local ns=/run/netns/$side subnet=${1%.*}. near far
  addSwitch bare
  plug bare left 1
  plug bare right 2
  for switch in switch bare; do # a real switch costs the hosts nothing
    at $switch sysctl -eqw net.bridge.bridge-nf-call-{ip,ip6,arp}tables=0
  done
  near=$(requests t1 8001)
  far=$(requests t2 8002)
  GOGC=off chrt -f 1 bench measure >>/tmp/costs <<END
$side switch $ns-left $ns-right 192.0.2.2:80 1 0
$side port-local $ns-client $ns-t1 192.0.2.1:8001 1 $near
$side port-remote $ns-client $ns-t2 192.0.2.1:8002 2 $far
$side vip-local $ns-caller $ns-t1 $1:80 0 0
$side vip-remote $ns-caller $ns-t2 $2:80 1 0
$side task-local $ns-caller $ns-t1 $(addressOf t1 "$subnet"):80 0 0
$side task-remote $ns-caller $ns-t2 $(addressOf t2 "$subnet"):80 1 0
$side outbound $ns-caller $ns-client $(addressOf client 192.0.2.):80 1 0
END
}

engine() { docker -H "unix:///run/d$1/sock" "${@:2}"; }
nameContainer() {
  pid=$(engine "$2" inspect -f '{{.State.Pid}}' "$(engine "$2" ps -qf "name=^$1\.")") && ((pid)) &&
    name "$1" "/proc/$pid/ns/net"
}
swarm() {
  side=swarm
  addSwitch switch
  plug switch h1 1
  plug switch h2 2
  plug switch client 100
  for i in 1 2; do
    mkdir /run/d$i
    at h$i setsid -f unshare --uts sh -c "hostname h$i; exec dockerd --data-root /var/d$i --exec-root /run/d$i \
      --pidfile /run/d$i/pid -H unix:///run/d$i/sock --dns 192.0.2.100" >/tmp/d$i.log 2>&1
    await engine $i version || tail /tmp/d$i.log >&2
    tar -C /bin -c busybox | engine $i import - localhost:5/box:1
  done
  engine 1 swarm init --advertise-addr 192.0.2.1
  engine 2 swarm join --advertise-addr 192.0.2.2 --token "$(engine 1 swarm join-token -q worker)" 192.0.2.1:2377
  engine 1 network create -d overlay --subnet 10.0.1.0/24 app
  for service in "${services[@]}"; do
    set -- $service
    engine 1 service create -d --no-resolve-image --name "$1" --constraint "node.hostname==h$2" "${@:3}" \
      --network app localhost:5/box:1 /busybox sleep 99999
    await nameContainer "$1" "$2"
  done
  measure $(engine 1 service inspect -f '{{.Endpoint.VirtualIPs}}' t1 t2 | grep -o '10\.0\.1\.[0-9]*')
}

on() { swarmnet lab exec --name "$side" "$1" -- "${@:2}"; }

# firstProcess prints the directory in /proc of the process that has the number 1 on a node.
firstProcess() {
  net=$(on "$1" readlink /proc/self/ns/net)
  for status in $(grep -ls '^NSpid:.*\s1$' /proc/[0-9]*/status); do
    [[ $(readlink "${status%/*}/ns/net") != "$net" ]] || { echo "${status%/*}" && return; }
  done
}

# lab takes the name of a side, and the flags of its daemons. The hosts of a side that ends in ufw have that firewall.
lab() {
  side=$1
  swarmnet lab up --name "$side" --managers 1 --workers 1 -- --node-down-after 60s
  for node in ${2:+n1 n2}; do
    swarmnet lab stop --name "$side" "$node"
    swarmnet lab start --name "$side" "$node" -- "${@:2}"
  done
  [[ $side != *ufw ]] || for node in n1 n2; do
    on "$node" sh -ec 'cp -a /etc/ufw /run; mount --bind /run/ufw /etc/ufw
      cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules /etc/ufw # the package is only unpacked
      ufw allow 4747,7946,8001,8002/tcp; ufw allow 4789,7946/udp; ufw --force enable'
  done
  await on n1 swarmnet network create -d overlay app
  for service in "${services[@]}"; do
    set -- $service
    node=$(firstProcess "n$2")
    before=$(echo "$node"/root/run/swarmnet/netns/sb-*)
    on n1 swarmnet service create -q --verify 0s --name "$1" --constraint "node.hostname==n$2" "${@:3}" \
      --network app -- sleep 99999
    name "$1" "$(printf '%s\n' "$node"/root/run/swarmnet/netns/sb-* | grep -vF "$before")"
  done
  name client "$(firstProcess outside)/ns/net"
  name switch "/proc/$(awk '/^PPid/ { print $2 }' "$node/status")/ns/net"
  measure $(for task in t1 t2; do at caller nslookup -type=a $task 127.0.0.11 | awk '/^Address: 10\./ { print $2 }'; done)
  swarmnet lab down --name "$side"
}

echo root:x:0: >/etc/group # for nginx
modprobe -a ip_vs_rr overlay
# If another thread wants the processor, the kernel leaves packets to ksoftirqd, whose time would be missed.
chrt -f -p 2 "$(pgrep ksoftirqd)"
{
  lab default
  lab ufw
  lab fast-path --fast-path auto
  if [[ -e release ]]; then # SWARMNET_OLD
    install -D release /tmp/release/swarmnet
    PATH=/tmp/release:$PATH lab release
    PATH=/tmp/release:$PATH lab release-ufw
  fi
  sysctl -qw net.ipv4.ip_forward=1 # new namespaces inherit it, and it would make the labs' hosts routers
  modprobe br_netfilter # only Docker needs it, and it slows all bridges
  swarm
} 2> >(grep -v ^note:) >/dev/null
echo "$(docker --version), Linux $(uname -r)"
bench compare </tmp/costs
