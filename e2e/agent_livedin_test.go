package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// The router of a company has the addresses of all machines behind it. One server answers at all of them.
const (
	colleague = "172.16.0.10"     // in another subnet of the company
	guarded   = "169.254.200.200" // stands for a metadata service
	website   = "203.0.113.80"
	partner   = "203.0.113.81" // admits one source address

	companyRouter = `ip address add 172.16.20.254/24 dev eth0
		for a in ` + colleague + " " + guarded + " " + website + " " + partner + `; do ip address add $a/32 dev lo; done
		ip link add vpn up type vxlan id 9 dstport 4799 remote 172.16.20.1; ip address add 100.64.0.254/24 dev vpn
		(swarmnet whoami >/dev/null 2>&1 &)`
)

// livedInHost gives host number $N the company's network, a VPN, and Docker's bridges and rules. The last rule is left
// from a network of Docker that no longer exists.
const livedInHost = `ip -4 address flush dev eth0; ip address add 172.16.20.$N/24 dev eth0
	ip route replace default via 172.16.20.254
	ip link add vpn up type vxlan id 9 dstport 4799 remote 172.16.20.254; ip address add 100.64.0.$N/24 dev vpn
	ip route add 172.19.0.0/16 via 100.64.0.254 table 52; ip rule add pref 5270 lookup 52
	ip route add default via 100.64.0.254 table 100
	iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER
	masquerade() { iptables -t nat -A POSTROUTING -s $2 ! -o $1 -j MASQUERADE; }
	network() {
		ip link add $1 up type bridge; ip address add $2.0.1/16 dev $1
		iptables -A FORWARD -i $1 -j ACCEPT; masquerade $1 $2.0.0/16
	}
	network docker0 172.17; network br-5c1f0e3a9b27 172.18; masquerade br-77e0d41c08aa 172.30.0.0/24`

// guardLinkLocal keeps the host and its containers from link-local addresses, in the way of Oracle Cloud's images.
const guardLinkLocal = `iptables -N InstanceServices; iptables -A OUTPUT -d 169.254.0.0/16 -j InstanceServices
	iptables -A InstanceServices -d 169.254.200.201 -p tcp --dport 80 -j ACCEPT
	iptables -A InstanceServices -d 169.254.0.0/16 -p tcp -j REJECT --reject-with tcp-reset
	iptables -A DOCKER-USER -d 169.254.0.0/16 -j REJECT`

// confineSubnet has a filter, a NAT rule and a routing rule, as they are written for a network of Docker.
const confineSubnet = `iptables -A DOCKER-USER -s 172.30.0.0/24 -d ` + colleague + ` -j REJECT
	iptables -t nat -I POSTROUTING -s 172.30.0.0/24 -d ` + partner + ` -j SNAT --to 172.16.20.77
	ip address add 172.16.20.77/32 dev eth0
	ip rule add pref 100 from 172.30.0.0/24 to ` + website + ` lookup 100`

// livedIn is a lab of two hosts that were in use before they got swarmnet.
type livedIn struct{ cluster }

const (
	noAnswer  = "no answer"
	anySource = ""
	// unadvertised takes back the address that a lab gives each daemon.
	unadvertised = "--advertise-addr="
)

// sees waits until the server at an address sees a client as source, or until it gives noAnswer. The client is a node
// or, if container is set, a container there.
func (c livedIn) sees(node, container, addr, source string) {
	c.t.Helper()
	ask := []string{"probe", "ask", "--timeout", "1s", "http://" + addr}
	if container != "" {
		ask = append([]string{"exec", container, "--", "swarmnet"}, ask...)
	}
	labtest.Eventually(c.t, fmt.Sprintf("%s to see %s %s as %q", addr, node, container, source), func() error {
		r := decode[[]probe.Reply](c.t, c.must(node, ask...))[0]
		got, _, _ := strings.Cut(r.Answer.Client, ":")
		if r.Err != "" {
			got = noAnswer
		}
		if got == source || source == anySource && got != noAnswer {
			return nil
		}
		return fmt.Errorf("%+v", r)
	})
}

// start runs a container with a server on n1.
func (c livedIn) start(name, network string) {
	c.t.Helper()
	c.sh("n1", "swarmnet run -d --name "+name+" --network "+network+" -- $(command -v swarmnet) whoami")
}

// fixGuards follows doctor's advice on the rules for link-local addresses.
func (c livedIn) fixGuards(node string) {
	c.t.Helper()
	found := c.diagnoses(node, 1, "firewall wrong this host cannot reach its own published ports: rule 2 of chain InstanceServices",
		"firewall wrong published ports are closed.*: rule 1 of chain DOCKER-USER .*add `.*` to that rule")
	for _, f := range found {
		if f.Check != "firewall" || f.Verdict != "wrong" {
			continue
		}
		advice := strings.Split(f.Cure, "`")[1]
		if strings.Contains(f.Cure, "to that rule") {
			advice = "iptables -R DOCKER-USER 1 -d 169.254.0.0/16 " + advice + " -j REJECT"
		}
		c.sh(node, advice)
	}
}

// The README's commands work on hosts with Docker, a VPN, a routed network and a guard for link-local addresses. If
// traffic is not right there, doctor names the rule, and its fix works.
func TestE2ELivedInHosts(t *testing.T) {
	long(t)
	t.Parallel()
	testenv.NeedsPrograms(t, "ip", "iptables")
	c := livedIn{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 2, NoCluster: true}), t}}
	c.sh(lab.Outside, companyRouter)
	for i, node := range []string{"n1", "n2"} {
		c.sh(node, fmt.Sprintf("N=%d; %s", i+1, livedInHost))
		c.sees(node, "", guarded, anySource)
		c.sh(node, guardLinkLocal)
		c.succeeds(c.Start(t.Context(), node, unadvertised))
	}
	c.formsACluster()
	c.sparesTheCompanysNetwork()
	c.obeysRulesForASubnet()
	c.repeatsARuleForTheFabric()
	c.survivesARouteOverTheFabricsLink("169.254.77.2/32")
	c.survivesARouteOverTheFabricsLink("169.254.0.0/16 table 52")
	c.diagnoses("n1", 0, "firewall ok")
}

func (c livedIn) formsACluster() {
	printed := c.sh("n1", "swarmnet cluster init")
	token := c.sh("n1", "swarmnet cluster join-token -q worker")
	c.sh("n2", "echo "+token+" | "+regexp.MustCompile(`swarmnet cluster join .*`).FindString(printed))
	c.awaitOutput("n2", "swarmnet cluster info", `Advertised address: +172.16.20.2:`)
	c.sh("n1", "swarmnet service create -d --name web --replicas 2 -p 8080:80 -- $(command -v swarmnet) whoami")
	for i, node := range []string{"n2", "n1"} {
		published := fmt.Sprintf("172.16.20.%d:8080", 2-i)
		c.awaitOutput(node, "swarmnet ps", "web")
		c.sees(node, "", "127.0.0.1:8080", noAnswer)
		c.sees(lab.Outside, "", published, noAnswer)
		c.fixGuards(node)
		c.sees(node, "", "127.0.0.1:8080", anySource)
		c.sees(lab.Outside, "", published, "172.16.20.254")
		c.sees(node, "", guarded, noAnswer)
	}
}

func (c livedIn) sparesTheCompanysNetwork() {
	c.must("n1", "network", "create", "shop")
	c.sh("n1", "swarmnet network inspect shop", "172.20.0.0/20") // after those of the company, of Docker and of the VPN
	c.start("till", "shop")
	c.sees("n1", "", colleague, "172.16.20.1")
	c.sees("n1", "till", colleague, "172.16.20.1")
	c.sees("n1", "till", guarded, noAnswer)
}

func (c livedIn) obeysRulesForASubnet() {
	c.sh("n1", confineSubnet)
	if said := c.sh("n1", "swarmnet network create --subnet 172.30.0.0/24 jail 2>&1"); strings.Contains(said, "\n") {
		c.t.Errorf("network create prints %s", said)
	}
	c.start("inmate", "jail")
	c.survivesALaterRoute()
	c.sees("n1", "inmate", partner, "172.16.20.77")
	c.sees("n1", "inmate", website, "100.64.0.1")
	c.sees("n1", "inmate", colleague, noAnswer)
}

// survivesALaterRoute lets the VPN claim the subnet of the network jail.
func (c livedIn) survivesALaterRoute() {
	const inmate = "172.30.0.2"
	c.sees("n1", "", inmate, anySource)
	c.sh("n1", "ip route add 172.30.0.0/16 via 100.64.0.254 table 52")
	c.sees("n1", "", inmate, noAnswer)
	c.sees("n1", "inmate", partner, noAnswer)
	const finding = "host-route wrong containers on network jail get no replies.* routes 172.30.0.0/24 to vpn"
	c.typeCures("n1", "host-route", c.diagnoses("n1", 1, finding))
	c.sees("n1", "", inmate, anySource)
	c.sees("n1", "inmate", partner, anySource)
}

// survivesARouteOverTheFabricsLink takes the fabric's address away by a route, in the main table or in another.
func (c livedIn) survivesARouteOverTheFabricsLink(route string) {
	c.sh("n2", "ip route add "+route+" via 100.64.0.254")
	c.sees(lab.Outside, "", "172.16.20.2:8080", noAnswer)
	c.typeCures("n2", "host-route", c.diagnoses("n2", 1, "host-route wrong published ports .* routes 169.254.77.0/30 to vpn"))
	c.sees(lab.Outside, "", "172.16.20.2:8080", "172.16.20.254")
}

func (c livedIn) repeatsARuleForTheFabric() {
	const reject = "iptables -A DOCKER-USER -d " + website + " -j REJECT -s "
	c.sh("n1", reject+"169.254.77.2")
	c.sees("n1", "till", website, "172.16.20.1")
	for _, f := range c.diagnoses("n1", 1, "bridge-nat wrong network shop bypasses rule 3 of chain DOCKER-USER") {
		if subnet := regexp.MustCompile(`add the same rules for the source (\S+),`).FindStringSubmatch(f.Cure); subnet != nil {
			c.sh("n1", reject+subnet[1])
		}
	}
	c.sees("n1", "till", website, noAnswer)
}

// Networks come from the operator's pool, and an empty bridge moves there. Overlay networks avoid the pool.
func TestE2EDefaultAddressPool(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1, "--dns", "172.16.0.10")
	c.must("n1", "network", "create", "old")
	c.must("n1", runArgs("", "true")...)
	c.succeeds(c.Stop("n1", false))
	c.succeeds(c.Start(t.Context(), "n1", "--default-address-pool", "base=10.0.0.0/16,size=26"))
	c.must("n1", "network", "create", "new")
	c.sh("n1", "swarmnet network ls --format '{{.Name}} {{.Subnets}}'", "old 172.17.0.0/20", "bridge 10.0.0.0/26", "new 10.0.0.64/26")
	c.must("n1", "run", "-d", "--", "swarmnet", "whoami")
	livedIn{c}.sees("n1", "", "10.0.0.2", anySource)
	c.lacks("n1", "ip route", "172.29.0.0/16")
	c.sh("n1", "swarmnet cluster init; swarmnet network create -d overlay app")
	c.awaitOutput("n1", "swarmnet network ls --format '{{.Name}} {{.Subnets}}'", `app 10\.1\.`)
}

// A pool from Docker's daemon.json may cover the cluster's whole pool, or the subnets that the cluster has used.
func TestE2EPoolsOfNodeAndClusterOverlap(t *testing.T) {
	t.Parallel()
	c := hosts(t, 2, "--default-address-pool", "10.0.0.0/8")
	c.succeeds(c.Stop("n2", false))
	c.succeeds(c.Start(t.Context(), "n2", "--default-address-pool", "10.0.0.0/16"))
	const subnets = "swarmnet network ls --format '{{.Name}} {{.Subnets}}'"
	c.sh("n1", "swarmnet cluster init; swarmnet network create near; swarmnet network create -d overlay app; "+subnets,
		"ingress 10.0.0.0/24", "app 10.0.1.0/24", "bridge 10.128.0.0/24", "near 10.128.1.0/24")
	c.sh("n2", subnets, "bridge 10.0.0.0/24")
	c.sh("n2", "swarmnet cluster join 192.0.2.1 --token "+c.sh("n1", "swarmnet cluster join-token -q worker"))
	c.sh("n2", "swarmnet network create near; "+subnets, "bridge 10.0.128.0/24", "near 10.0.129.0/24")
	c.sh("n1", "swarmnet service create --name web --mode global -p 8080:80 -- swarmnet whoami")
	for _, node := range []string{"n1", "n2"} {
		c.sh(node, "swarmnet run -d -p 8085:80 -- swarmnet whoami")
		engineLab{c}.published(node, 8085, 1)
		c.answers(web(node))
	}
}
