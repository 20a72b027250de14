package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/netns"
	"github.com/swarmnet/swarmnet/internal/nl"
)

// swarmModel has the devices and rules that a packet passes in Docker Swarm's routing mesh, on two hosts with a task
// each. A host leads a published port over its bridge gw to its namespace ingress. That picks the task, replaces the
// client's address, and sends the packet over the bridge and the VXLAN device of the namespace overlay. nftables' dnat
// stands for IPVS, which few kernels for tests have. It needs ip, iptables-restore and nft.
type swarmModel struct{ s *stage }

// In these texts {I} is the number of the host, and {DIR} the directory of the namespaces.
const (
	swarmHostLinks = `link add gw up type bridge
addr add 172.18.0.1/16 dev gw
link add ingress master gw up type veth peer name eth1 netns {DIR}/ingress{I}
link add task master gw up type veth peer name eth1 netns {DIR}/task{I}
link add vx mtu 1450 netns {DIR}/overlay{I} type vxlan id 4096 dstport 4789 proxy l2miss l3miss`

	swarmOverlayLinks = `link add br0 up type bridge
addr add 10.0.0.254/24 dev br0
link set vx master br0 up
link add ingress mtu 1450 master br0 up type veth peer name eth0 mtu 1450 netns {DIR}/ingress{I}
link add task mtu 1450 master br0 up type veth peer name eth0 mtu 1450 netns {DIR}/task{I}`

	swarmMemberLinks = `link set eth0 address %s up
addr add %s/24 dev eth0
link set eth1 up
addr add %s/16 dev eth1
route add default via 172.18.0.1`

	swarmHostRules = `*nat
:DOCKER -
:DOCKER-INGRESS -
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
-A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -o gw -m addrtype --src-type LOCAL -j MASQUERADE
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
-A POSTROUTING -s 172.18.0.0/16 ! -o gw -j MASQUERADE
-A DOCKER-INGRESS -p tcp --dport 8002 -j DNAT --to 172.18.0.2:8002
-A DOCKER-INGRESS -p tcp --dport 8001 -j DNAT --to 172.18.0.2:8001
COMMIT
*filter
:DOCKER-USER -
:DOCKER-INGRESS -
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-INGRESS
-A DOCKER-USER -j RETURN
-A DOCKER-INGRESS -p tcp --dport 8002 -j ACCEPT
-A DOCKER-INGRESS -p tcp --sport 8002 -m state --state RELATED,ESTABLISHED -j ACCEPT
-A DOCKER-INGRESS -p tcp --dport 8001 -j ACCEPT
-A DOCKER-INGRESS -p tcp --sport 8001 -m state --state RELATED,ESTABLISHED -j ACCEPT
COMMIT`

	swarmIngressRules = `*mangle
-A PREROUTING -p tcp --dport 8001 -j MARK --set-mark 1
-A PREROUTING -p tcp --dport 8002 -j MARK --set-mark 2
COMMIT
*nat
-A POSTROUTING -d 10.0.0.0/24 -j SNAT --to 10.0.0.{I}
COMMIT`

	swarmBalancer = `table ip ipvs {
	chain pick {
		type nat hook prerouting priority dstnat
		dnat to meta mark map { 1 : 10.0.0.11, 2 : 10.0.0.12 }
	}
}`

	swarmTaskRules = `*nat
:DOCKER_DNS -
-A PREROUTING -d 10.0.0.1{I} -p tcp --dport 800{I} -j REDIRECT --to-ports 80
-A OUTPUT -d 127.0.0.11 -j DOCKER_DNS
-A POSTROUTING -d 127.0.0.11 -j DOCKER_DNS
COMMIT
*filter
-A INPUT -d 10.0.0.1{I} -p tcp --dport 80 -m conntrack --ctstate NEW,ESTABLISHED -j ACCEPT
-A OUTPUT -s 10.0.0.1{I} -p tcp --sport 80 -m conntrack --ctstate ESTABLISHED -j ACCEPT
COMMIT`
)

// swarmUnderlay is not the subnet of a lab, so that one client can be on both.
var swarmUnderlay = netip.MustParsePrefix("198.51.100.0/24")

// build creates the model, and connects the namespace at the path client to its switch.
func (m swarmModel) build(ctx context.Context, client string) error {
	link := "link add client master switch up type veth peer name model netns " + client
	return errors.Join(feed(ctx, m.s.path("switch"), ipBatch, link),
		feed(ctx, client, ipBatch, fmt.Sprintf("addr add %s/24 dev model\nlink set model up", nth(swarmUnderlay, 100))),
		m.node(ctx, 1), m.node(ctx, 2))
}

const ipBatch, iptables = "ip -batch -", "iptables-restore"

// feed runs a command in the namespace at path, with lines as its input.
func feed(ctx context.Context, path, command, lines string) error {
	argv := strings.Fields(command)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdin = strings.NewReader(lines + "\n")
	return netns.Do(path, func() error { _, err := output(cmd); return err })
}

func (m swarmModel) node(ctx context.Context, i int) error {
	n := fmt.Sprint(i)
	under := func(i int) netip.Addr { return nth(swarmUnderlay, uint32(i)) }
	members := func(i int) [2]netip.Addr { // the namespace ingress and the task
		ingress := netip.MustParsePrefix("10.0.0.0/24")
		return [2]netip.Addr{nth(ingress, uint32(i)), nth(ingress, uint32(10+i))}
	}
	member := func(k int, gw string) string {
		return fmt.Sprintf(swarmMemberLinks, swarmnet.MACFor(members(i)[k]), members(i)[k], gw)
	}
	s := m.s
	err := errors.Join(s.host("host"+n, under(i)),
		s.namespace("ingress"+n), s.namespace("overlay"+n), s.namespace("task"+n))
	for _, step := range [][3]string{
		{"host", ipBatch, swarmHostLinks}, {"overlay", ipBatch, swarmOverlayLinks},
		{"ingress", ipBatch, member(0, "172.18.0.2")}, {"task", ipBatch, member(1, "172.18.0.3")},
		{"host", iptables, swarmHostRules}, {"task", iptables, swarmTaskRules},
		{"ingress", iptables, swarmIngressRules}, {"ingress", "nft -f -", swarmBalancer},
	} {
		if err != nil {
			return err
		}
		err = feed(ctx, s.path(step[0]+n), step[1], strings.NewReplacer("{I}", n, "{DIR}", s.dir).Replace(step[2]))
	}
	for _, name := range []string{"host", "ingress", "overlay"} {
		settings := append(bridgeNetfilter("1"), [2]string{"net/ipv4/ip_forward", "1"})
		err = errors.Join(err, s.in(name+n, func(c *nl.Conn) error { return c.Sysctls(settings) }))
	}
	return errors.Join(err, s.in("overlay"+n, func(c *nl.Conn) error {
		vx, _, err := c.Link("vx")
		for _, a := range members(3 - i) {
			mac := swarmnet.MACFor(a)
			err = errors.Join(err, c.SetNeighs([]nl.Neigh{
				{Index: vx.Index, MAC: mac, VTEP: under(3 - i)}, {Index: vx.Index, MAC: mac, Addr: a},
			}))
		}
		return err
	}))
}

// bridgeNetfilter returns the settings of br_netfilter with a value.
func bridgeNetfilter(value string) (out [][2]string) {
	for _, tables := range []string{"iptables", "ip6tables", "arptables"} {
		out = append(out, [2]string{"net/bridge/bridge-nf-call-" + tables, value})
	}
	return out
}
