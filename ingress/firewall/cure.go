package firewall

import (
	"fmt"
	"strings"
)

// Maker is the tool that manages a chain.
type Maker uint8

const (
	Admin     Maker = iota // nft(8) and a file of the administrator
	IPTables               // iptables, or a program that calls it
	UFW                    // on top of iptables
	Firewalld              // uses a table of its own
)

// Maker returns the tool that manages the chain. It recognises the tool by the names of the chains.
func (c Chain) Maker() Maker {
	ufw := false
	for name := range c.Others {
		ufw = ufw || strings.HasPrefix(name, "ufw-") || strings.HasPrefix(name, "ufw6-")
	}
	switch {
	case ufw:
		return UFW
	case c.Table == "firewalld":
		return Firewalld
	case c.Table == "filter" && c.Name == strings.ToUpper(c.Name) && c.Family != "inet":
		return IPTables
	}
	return Admin
}

// tool returns the variant of iptables that manages the chain.
func (c Chain) tool() string {
	tool := "iptables"
	if c.Family == "ip6" {
		tool = "ip6tables"
	}
	if c.Legacy {
		tool += "-legacy"
	}
	return tool
}

// rules returns commands that add rules at the beginning of the chain, with the tool that manages it. It also names the
// way to keep the rules after a reboot.
func (c Chain) rules(iptables, nft []string) string {
	var out []string
	if c.Maker() == Admin {
		for _, r := range nft {
			out = append(out, fmt.Sprintf("nft insert rule %s %s %s %s", c.Family, c.Table, c.Name, r))
		}
		return fmt.Sprintf("`%s`; to make that permanent, add `%s` at the top of that chain in /etc/nftables.conf",
			strings.Join(out, "; "), strings.Join(nft, "; "))
	}
	for _, r := range iptables {
		out = append(out, fmt.Sprintf("%s -I %s %s -j ACCEPT", c.tool(), c.Name, r))
	}
	return "`" + strings.Join(out, "; ") + "`, and save the firewall's rules so that this survives a reboot"
}

// LetForward returns commands that make the chain accept forwarded packets from and to the link.
func (c Chain) LetForward(link string) string {
	switch c.Maker() {
	case UFW:
		return fmt.Sprintf("`ufw route allow in on %[1]s; ufw route allow out on %[1]s`", link)
	case Firewalld:
		return fmt.Sprintf("`firewall-cmd --permanent --zone=trusted --change-interface=%s; firewall-cmd --reload`", link)
	}
	return c.rules([]string{"-i " + link, "-o " + link}, []string{"iifname " + link + " accept", "oifname " + link + " accept"})
}

// LetLeave returns commands that make the chain accept the connections of containers. Unlike those of LetForward, they
// open no published port.
func (c Chain) LetLeave(link string) string {
	if c.Maker() == UFW {
		return "`ufw route allow in on " + link + "`"
	}
	if c.Maker() == Firewalld {
		return c.LetForward(link)
	}
	return c.rules([]string{"-i " + link, "-o " + link + " -m conntrack --ctstate RELATED,ESTABLISHED"},
		[]string{"iifname " + link + " accept", "oifname " + link + " ct state related,established accept"})
}

// Port is a port on which nodes reach each other.
type Port struct {
	Number   uint16
	Protocol string // "tcp" or "udp"
	For      string // its purpose
}

func (p Port) String() string { return fmt.Sprintf("%d/%s (%s)", p.Number, p.Protocol, p.For) }

// Packet returns the first packet of a connection to the port that arrives on the interface.
func (p Port) Packet(iif string) Packet {
	return Packet{IIF: iif, Proto: protocols[p.Protocol], Port: p.Number}
}

// LetIn returns commands that make the chain accept packets to the ports.
func (c Chain) LetIn(ports []Port) string { return c.let(ports, "ufw allow") }

// LetOut is like LetIn, for a chain of outgoing packets.
func (c Chain) LetOut(ports []Port) string {
	if c.Maker() == Firewalld {
		return "add the ports to the policy with the ingress zone HOST: see `firewall-cmd --list-all-policies`"
	}
	return c.let(ports, "ufw allow out")
}

func (c Chain) let(ports []Port, allow string) string {
	var ufw, firewalld, iptables, nft []string
	for len(ports) > 0 {
		p, n := ports[0], 1 // n consecutive ports are a range
		for n < len(ports) && ports[n].Protocol == p.Protocol && int(ports[n].Number) == int(p.Number)+n {
			n++
		}
		dashed := fmt.Sprint(p.Number)
		if n > 1 {
			dashed = fmt.Sprintf("%d-%d", p.Number, ports[n-1].Number)
		}
		coloned := strings.Replace(dashed, "-", ":", 1)
		ufw = append(ufw, fmt.Sprintf("%s %s/%s", allow, coloned, p.Protocol))
		firewalld = append(firewalld, fmt.Sprintf("--add-port=%s/%s", dashed, p.Protocol))
		iptables = append(iptables, fmt.Sprintf("-p %s --dport %s", p.Protocol, coloned))
		nft = append(nft, fmt.Sprintf("%s dport %s accept", p.Protocol, dashed))
		ports = ports[n:]
	}
	switch c.Maker() {
	case UFW:
		return "`" + strings.Join(ufw, "; ") + "`"
	case Firewalld:
		return "`firewall-cmd --permanent " + strings.Join(firewalld, " ") + "; firewall-cmd --reload`"
	}
	return c.rules(iptables, nft)
}
