package firewall

import (
	"strings"
	"testing"
)

func TestForwardChains(t *testing.T) {
	jump := func(others ...Rule) map[string][]Rule { return map[string][]Rule{"a": others} }
	for name, c := range map[string]struct {
		chain   Chain
		in, out bool // packets are dropped
	}{
		"accepts":             {Chain{Policy: Accept}, false, false},
		"drops":               {Chain{Policy: Drop}, true, true},
		"accepts ours":        {Chain{Policy: Drop, Rules: []Rule{{IIF: "swarmnet0", Action: Accept}, {OIF: "swarm*", Action: Accept}}}, false, false},
		"accepts one way":     {Chain{Policy: Drop, Rules: []Rule{{IIF: "swarmnet0", Action: Accept}}}, true, false},
		"accepts all":         {Chain{Policy: Drop, Rules: []Rule{{Action: Accept}}}, false, false},
		"accepts replies":     {Chain{Policy: Drop, Rules: []Rule{{Old: true, Action: Accept}}}, true, true},
		"accepts some":        {Chain{Policy: Drop, Rules: []Rule{{Partly: true, Action: Accept}}}, true, true},
		"accepts published":   {Chain{Policy: Drop, Rules: []Rule{{Translated: true, Action: Accept}}}, false, true},
		"rejects the rest":    {Chain{Policy: Accept, Rules: []Rule{{IIF: "!swarmnet0", Action: Accept}, {Action: Drop}}}, false, true},
		"drops some":          {Chain{Policy: Accept, Rules: []Rule{{Partly: true, Action: Drop}, {Proto: 6, Action: Drop}}}, false, false},
		"jumps and accepts":   {Chain{Policy: Drop, Rules: []Rule{{Action: Jump, To: "a"}}, Others: jump(Rule{Action: Accept})}, false, false},
		"jumps and returns":   {Chain{Policy: Drop, Rules: []Rule{{Action: Jump, To: "a"}}, Others: jump(Rule{Action: Return}, Rule{Action: Accept})}, true, true},
		"jumps for ever":      {Chain{Policy: Accept, Rules: []Rule{{Action: Jump, To: "a"}}, Others: jump(Rule{Action: Jump, To: "a"})}, false, false},
		"other's interface":   {Chain{Policy: Drop, Rules: []Rule{{IIF: "docker0", Action: Accept}, {OIF: "docker0", Action: Accept}}}, true, true},
		"returns at the base": {Chain{Policy: Drop, Rules: []Rule{{Action: Return}, {Action: Accept}}}, true, true},
	} {
		in, out := c.chain.Drops(Packet{IIF: "eth0", OIF: "swarmnet0", Translated: true}), c.chain.Drops(Packet{IIF: "swarmnet0", OIF: "eth0"})
		if in != c.in || out != c.out {
			t.Errorf("%s: drops what comes in %v, what goes out %v", name, in, out)
		}
	}
}

// TestOpening uses rules of real firewalls. The accept rule must precede the rule that drops everything, and follow
// the administrator's own exceptions.
func TestOpening(t *testing.T) {
	ufw := []string{"-P FORWARD DROP", "-A FORWARD -j ufw-before-logging-forward", "-A FORWARD -j ufw-before-forward", "-A FORWARD -j ufw-after-forward",
		"-A FORWARD -j ufw-after-logging-forward", "-A FORWARD -j ufw-reject-forward", "-A ufw-before-forward -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
		"-A ufw-before-forward -p icmp -m icmp --icmp-type 8 -j ACCEPT", "-A ufw-before-forward -j ufw-user-forward",
		`-A ufw-after-logging-forward -m limit --limit 3/min --limit-burst 10 -j LOG --log-prefix "[UFW BLOCK] "`}
	docker := []string{"-P FORWARD DROP", "-A FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-ISOLATION-STAGE-1", "-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
		"-A FORWARD -o docker0 -j DOCKER", "-A FORWARD -i docker0 ! -o docker0 -j ACCEPT", "-A FORWARD -i docker0 -o docker0 -j ACCEPT",
		"-A DOCKER-ISOLATION-STAGE-1 -i docker0 ! -o docker0 -j DOCKER-ISOLATION-STAGE-2", "-A DOCKER-ISOLATION-STAGE-1 -j RETURN",
		"-A DOCKER-ISOLATION-STAGE-2 -o docker0 -j DROP", "-A DOCKER-ISOLATION-STAGE-2 -j RETURN", "-A DOCKER-USER -j RETURN"}
	for name, c := range map[string]struct {
		rules  []string
		at     int
		needed bool
	}{
		"none":                      {[]string{"-P FORWARD ACCEPT"}, 0, false},
		"ufw":                       {ufw, 0, true},
		"ufw with a route denied":   {append(ufw, "-A ufw-user-forward -s 192.0.2.9/32 -j DROP"), 2, true},
		"ufw with ours allowed":     {append(ufw, "-A ufw-user-forward -i swarmnet0 -j ACCEPT", "-A ufw-user-forward -o swarmnet0 -j ACCEPT"), 0, false},
		"ufw that rejects":          {append(ufw, "-A ufw-reject-forward -j REJECT --reject-with icmp-port-unreachable"), 0, true},
		"docker":                    {docker, 2, true},
		"docker with an accept":     {append([]string{"-P FORWARD ACCEPT"}, docker[1:]...), 0, false},
		"docker with a user's drop": {append(docker, "-A DOCKER-USER ! -s 192.0.2.0/24 -i eth0 -j DROP"), 2, true},
		"drops at the end":          {[]string{"-P FORWARD ACCEPT", "-A FORWARD -s 192.0.2.9/32 -j DROP", "-A FORWARD -i eth0 -o eth1 -j ACCEPT", "-A FORWARD -j REJECT --reject-with icmp-host-prohibited"}, 1, true},
	} {
		at, needed := Listed("ip", "FORWARD", strings.Join(c.rules, "\n")).Opening("swarmnet0")
		if at != c.at || needed != c.needed {
			t.Errorf("%s: needed %v at %d, want %v at %d", name, needed, at, c.needed, c.at)
		}
	}
	c := Listed("ip", "FORWARD", `-P FORWARD DROP
-A FORWARD -m comment --comment "not of swarmnet" -j a
-A FORWARD -i swarmnet0 -m comment --comment swarmnet -j ACCEPT`)
	if others, ours := c.Apart(); len(ours) != 1 || ours[0] != 1 || len(others.Rules) != 1 {
		t.Errorf("ours are %v of %+v", ours, c.Rules)
	}
}

// TestInputChains shows that a port is only reported as closed if no rule can accept its packets.
func TestInputChains(t *testing.T) {
	vxlan := Packet{IIF: "eth0", Proto: 17, Port: 4789}
	for list, want := range map[string]bool{
		"-P INPUT ACCEPT": false,
		"-P INPUT DROP":   true,
		"-P INPUT DROP\n-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n-A INPUT -i lo -j ACCEPT\n-A INPUT -p tcp -m tcp --dport 22 -j ACCEPT": true,
		"-P INPUT DROP\n-A INPUT -p udp -m udp --dport 4789 -j ACCEPT":                                                                                        false,
		"-P INPUT DROP\n-A INPUT -p udp -m udp --dport 4000:5000 -j ACCEPT":                                                                                   false,
		"-P INPUT DROP\n-A INPUT -s 192.0.2.0/24 -j ACCEPT":                                                                                                   false,
		"-P INPUT ACCEPT\n-A INPUT -p udp -j DROP":                                                                                                            true,
		"-P INPUT ACCEPT\n-A INPUT -s 192.0.2.9/32 -j DROP":                                                                                                   false,
		"-P INPUT DROP\n-A INPUT -j a\n-A INPUT -p udp -m udp --dport 4789 -j ACCEPT\n-A a -m addrtype --dst-type LOCAL -j RETURN\n-A a -j DROP":              false,
	} {
		if Listed("ip", "INPUT", list).Shuts(vxlan) != want {
			t.Errorf("shut is not %v by\n%s", want, list)
		}
	}
}
