package kernel

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// administrator draws the commands that set a firewall up, and those that change it.
type administrator interface {
	setUp() []string
	change() []string
}

// mayFail ends a command that need not succeed, such as the deletion of an element that may be absent.
const mayFail = " # may fail"

const flushAll = "flush ruleset"

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

// sometimes returns one of the choices in a third of the calls.
func sometimes(r *rand.Rand, choices ...string) string {
	if r.IntN(3) > 0 {
		return ""
	}
	return " " + pick(r, choices...)
}

// ruleFamily has the words and addresses of a family. Each of the networks has some of firewallClients.
type ruleFamily struct {
	number, nft, ipset string
	clients, networks  []string
}

var ruleFamilies = []ruleFamily{
	{"4", "ip", "inet", firewallClients[:2], []string{"192.0.2.0/25", "192.0.2.128/25", "192.0.2.0/24", "192.0.2.200/32"}},
	{"6", "ip6", "inet6", firewallClients[2:], []string{"2001:db8:1::/121", "2001:db8:1::80/121", "2001:db8:1::/64", "2001:db8:1::c8/128"}},
}

type nftAdministrator struct{ r *rand.Rand }

var ruleChains = []string{"early", "in", "one", "two"}

// rule returns a rule for a chain, which may lead to the later ones.
func (a nftAdministrator) rule(chain int) string {
	r, f := a.r, ruleFamilies[a.r.IntN(2)]
	source := f.nft + " saddr "
	conditions := sometimes(r, "tcp dport 80", "udp dport 5432", "meta l4proto { tcp, udp } th dport 400-6000", "meta l4proto udp") +
		" " + pick(r, "", source+"@hosts"+f.number, source+"!= @hosts"+f.number, source+"@nets"+f.number, source+"@meter"+f.number,
		source+". th dport @pairs"+f.number, source+pick(r, f.networks...)) +
		sometimes(r, "ct state new", "iifname eth0", "meta mark 7", "meta mark & 8 == 0", `limit name "ample"`)
	if r.IntN(25) == 0 {
		return conditions + " quota 999 mbytes drop" // the manual lists it as unsupported
	}
	verdicts := []string{"accept", "accept", "drop", "drop", "reject", "return", "meta mark set 7", "meta mark set meta mark | 8",
		"th dport vmap @ports", "ct state vmap { established : accept, * : drop }"}
	for _, later := range ruleChains[max(chain, 1)+1:] {
		verdicts = append(verdicts, "jump "+later, "goto "+later)
	}
	return conditions + " " + pick(r, verdicts...)
}

// element returns a set and one of its possible elements.
func (a nftAdministrator) element() (set, element string) {
	f := ruleFamilies[a.r.IntN(2)]
	client := pick(a.r, f.clients...)
	switch a.r.IntN(5) {
	case 0:
		return "nets" + f.number, pick(a.r, f.networks...)
	case 1:
		return "pairs" + f.number, pick(a.r, f.networks[:2]...) + " . " + pick(a.r, "80", "5000-6000")
	case 2:
		return "meter" + f.number, client
	case 3:
		return "ports", pick(a.r, "80 : accept", "5432 : drop", "* : drop")
	}
	return "hosts" + f.number, client + sometimes(a.r, "timeout 1h")
}

func (a nftAdministrator) table() string {
	s := "table inet own {\nlimit ample { rate 100000/second burst 1000 packets; }\nmap ports { type inet_service : verdict; }\n"
	for _, f := range ruleFamilies {
		s += strings.NewReplacer("N", f.number).Replace(`set hostsN { type ipvN_addr; flags timeout; }
			set netsN { type ipvN_addr; flags interval; auto-merge; }
			set pairsN { type ipvN_addr . inet_service; flags interval; }
			set meterN { type ipvN_addr; flags dynamic; }
			`)
	}
	// Some packets arrive with a mark, which the forwarding of published ports needs, too.
	s += fmt.Sprintf(`chain arriving { type filter hook prerouting priority mangle; iifname eth0 udp dport 5432 meta mark set 8; }
		chain forwarded { type filter hook forward priority 0; iifname eth0 udp dport 5432 meta mark != 8 drop; iifname eth0 tcp dport 80 meta mark != 0 drop; }
		chain one {}; chain two {}
		chain early { type filter hook input priority -10; meta l4proto ipv6-icmp accept; }
		chain in { type filter hook input priority 0; policy %s; meta l4proto ipv6-icmp accept;%s }
		}
		`, pick(a.r, "accept", "accept", "drop"), sometimes(a.r, "ct state established accept;"))
	for range 3 + a.r.IntN(5) {
		chain := a.r.IntN(len(ruleChains))
		s += fmt.Sprintf("add rule inet own %s %s\n", ruleChains[chain], a.rule(chain))
	}
	return s
}

func (a nftAdministrator) load(first string) []string {
	commands := []string{"nft -f - <<'END'\n" + first + "\n" + a.table() + "END"}
	for range 5 {
		commands = append(commands, a.changeElement("add"))
	}
	return commands
}

func (a nftAdministrator) changeElement(verb string) string {
	set, element := a.element()
	return fmt.Sprintf("nft '%s element inet own %s { %s }'%s", verb, set, element, mayFail)
}

func (a nftAdministrator) setUp() []string { return a.load("") }

func (a nftAdministrator) change() []string {
	switch chain := a.r.IntN(len(ruleChains)); a.r.IntN(8) {
	case 0:
		return a.load(pick(a.r, flushAll, "delete table inet own"))
	case 1:
		set, _ := a.element()
		return []string{"nft flush " + map[bool]string{true: "map", false: "set"}[set == "ports"] + " inet own " + set}
	case 2, 3:
		return []string{fmt.Sprintf("nft 'add rule inet own %s %s'", ruleChains[chain], a.rule(chain))}
	case 4:
		return []string{"nft flush chain inet own " + pick(a.r, "early", "one", "two")}
	}
	return []string{a.changeElement("delete"), a.changeElement("add"), a.changeElement("delete"), a.changeElement("add")}
}

type iptablesAdministrator struct {
	r       *rand.Rand
	variant string
}

var ipsetTypes = map[string]string{"hosts": "hash:ip timeout 3600", "nets": "hash:net", "pairs": "hash:net,port", "services": "hash:ip,port"}

func (a iptablesAdministrator) tool(f ruleFamily) string {
	return f.nft + "tables-" + a.variant + " -w"
}

func (a iptablesAdministrator) rule(f ruleFamily) string {
	r, chains := a.r, []string{"-t mangle -A INPUT", "-A INPUT", "-A INPUT", "-A one", "-A two"}
	chain := r.IntN(len(chains))
	set := func(name, dimensions string) string {
		return "-m set" + sometimes(r, "!") + " --match-set " + name + f.number + " " + dimensions
	}
	conditions := pick(r, "-p tcp", "-p udp", "-p tcp --dport 80", "-p udp --dport 400:6000", "! -p ipv6-icmp") + " " +
		pick(r, "", "-s "+pick(r, f.networks...), set("hosts", "src"), set("nets", "src"), set("pairs", "src,dst"), set("services", "src,dst"), set("all", "src")) +
		sometimes(r, "-m conntrack --ctstate NEW", "-i eth0", "-m mark --mark 0x80/0x80", "-m mark ! --mark 0x80/0x80",
			"-m hashlimit --hashlimit-name ample --hashlimit-upto 10000/s --hashlimit-burst 1000 --hashlimit-mode srcip")
	if r.IntN(25) == 0 {
		return fmt.Sprint(a.tool(f), " ", chains[chain], " ", conditions, " -m set --match-set both", f.number, " src,dst,dst -j DROP") // unsupported
	}
	targets := []string{"-j ACCEPT", "-j DROP", "-j DROP", "-j RETURN", "-j MARK --set-xmark 0x80/0x80", "-j MARK --set-xmark 0/0x80"}
	if chain > 0 {
		targets = append(targets, "-j REJECT")
		for _, later := range []string{"one", "two"}[max(chain-2, 0):] {
			targets = append(targets, "-j "+later, "-g "+later)
		}
	}
	return fmt.Sprint(a.tool(f), " ", chains[chain], " ", conditions, " ", pick(r, targets...))
}

func (a iptablesAdministrator) changeEntry(verb string, f ruleFamily) string {
	client, network, port := pick(a.r, f.clients...), pick(a.r, f.networks...), pick(a.r, ",tcp:80", ",udp:80", ",udp:5432")
	exception := ""
	if verb == "add" {
		exception = sometimes(a.r, "nomatch")
	}
	entry := pick(a.r, "hostsN "+client, "netsN "+network+exception, "pairsN "+network+port, "servicesN "+client+port)
	return "ipset " + verb + " " + strings.Replace(entry, "N", f.number, 1) + mayFail
}

func (a iptablesAdministrator) setUp() (commands []string) {
	for _, f := range ruleFamilies {
		script := "ipset create both$N hash:ip,port,net family $F; "
		for _, name := range []string{"hosts", "nets", "pairs", "services"} {
			script += fmt.Sprintf("ipset create %s$N %s family $F; ", name, ipsetTypes[name])
		}
		script += "ipset create all$N list:set; ipset add all$N hosts$N; ipset add all$N nets$N; " +
			"$T -N one; $T -N two; $T -A INPUT -p ipv6-icmp -j ACCEPT; $T -P INPUT " + pick(a.r, "ACCEPT", "ACCEPT", "DROP")
		commands = append(commands, strings.NewReplacer("$N", f.number, "$F", f.ipset, "$T", a.tool(f)).Replace(script))
		if a.r.IntN(3) == 0 {
			commands = append(commands, a.tool(f)+" -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT")
		}
		for range 4 {
			commands = append(commands, a.changeEntry("add", f), a.rule(f))
		}
	}
	return commands
}

func (a iptablesAdministrator) change() []string {
	switch f := ruleFamilies[a.r.IntN(2)]; a.r.IntN(8) {
	case 0: // as a hook of `ufw reload`
		var stop []string
		for _, f := range ruleFamilies {
			stop = append(stop, strings.ReplaceAll("$T -P INPUT ACCEPT; $T -F; $T -X; $T -t mangle -F", "$T", a.tool(f)))
		}
		return append(append(stop, "ipset flush; ipset destroy"), a.setUp()...)
	case 1:
		return []string{fmt.Sprintf("ipset create new hash:net family %s maxelem %d; ipset add new %s; ipset swap new nets%s; ipset destroy new",
			f.ipset, 1000+a.r.IntN(1000), pick(a.r, f.networks...), f.number)}
	case 2, 3:
		return []string{a.rule(f)}
	case 4:
		return []string{a.tool(f) + pick(a.r, " -D INPUT 2", " -F one", " -t mangle -F") + mayFail}
	default:
		return []string{a.changeEntry("del", f), a.changeEntry("add", f), a.changeEntry("del", f), a.changeEntry("add", f)}
	}
}
