package firewall

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Comment marks our rules in chains of others.
const Comment = "swarmnet"

// Listed parses the output of `iptables -S` and returns the base chain with that name.
func Listed(family, name, list string) Chain {
	c := Chain{Family: family, Table: "filter", Name: name, Policy: Accept, Others: map[string][]Rule{}}
	for line := range strings.Lines(list) {
		f := words(line)
		switch {
		case len(f) == 2 && f[0] == "-N":
			c.Others[f[1]] = nil
		case len(f) < 3:
		case f[0] == "-P" && f[1] == name && f[2] != "ACCEPT":
			c.Policy = Drop
		case f[0] == "-A" && f[1] == name:
			c.Rules = append(c.Rules, listedRule(f[2:]))
		case f[0] == "-A":
			c.Others[f[1]] = append(c.Others[f[1]], listedRule(f[2:]))
		}
	}
	return c
}

// Apart returns the chain without our rules, and the indexes of our rules.
func (c Chain) Apart() (others Chain, ours []int) {
	others = c
	others.Rules = nil
	for i, r := range c.Rules {
		if r.Ours {
			ours = append(ours, i)
		} else {
			others.Rules = append(others.Rules, r)
		}
	}
	return others, ours
}

// words splits a line into words. Quoted text is one word.
func words(line string) (out []string) {
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 1 {
			out = append(out, part)
		} else {
			out = append(out, strings.Fields(part)...)
		}
	}
	return out
}

var protocols = map[string]byte{"icmp": 1, "tcp": 6, "udp": 17, "ipv6-icmp": 58, "sctp": 132}

// portRange parses PORT or FIRST:LAST. It returns zero for any other text, such as a negated port.
func portRange(text string) [2]uint16 {
	first, last, span := strings.Cut(text, ":")
	if !span {
		last = first
	}
	a, err1 := strconv.ParseUint(first, 10, 16)
	b, err2 := strconv.ParseUint(last, 10, 16)
	if err1 != nil || err2 != nil {
		return [2]uint16{}
	}
	return [2]uint16{uint16(a), uint16(b)}
}

// listedRule parses the words of a rule after its chain. It treats unknown words as further conditions.
func listedRule(words []string) Rule {
	r := listedConditions(words)
	if r.Partly {
		r.Remainder = listedRemainder(words)
	}
	return r
}

// listedRemainder returns the Remainder of a rule. It reads each option with its value.
func listedRemainder(words []string) Remainder {
	result := Holds
	for len(words) > 0 && words[0] != "-j" && words[0] != "-g" {
		size := min(2, len(words))
		if words[0] == "!" {
			size = min(3, len(words))
		}
		option := strings.Join(words[:size], " ")
		switch r := listedConditions(words[:size]); {
		case option == "-m rt": // IPv6's routing header
			return Fails
		case !r.Partly, r.Source.IsValid(), r.NotSource.IsValid(), r.Destination.IsValid():
		case option == "--dst-type LOCAL", words[0] == "--ctstate", words[0] == "--state":
		default:
			result = Undecided
		}
		words = words[size:]
	}
	return result
}

// listedDestination parses the options of DNAT or REDIRECT. Of a range of ports, it returns the first.
func listedDestination(options []string) (addr netip.Addr, port uint16) {
	if len(options) < 2 {
		return addr, 0
	}
	host, ports := "", options[1]
	if options[0] == "--to-destination" {
		var err error
		if host, ports, err = net.SplitHostPort(options[1]); err != nil {
			host = options[1]
		}
	}
	addr, err := netip.ParseAddr(host)
	if err != nil && host != "" { // a range of addresses
		return addr, 0
	}
	first, _, _ := strings.Cut(ports, "-")
	return addr, portRange(first)[0]
}

func listedConditions(words []string) (r Rule) {
	not := ""
	for i := 0; i < len(words); i++ {
		value := ""
		if i+1 < len(words) {
			value = words[i+1]
		}
		wild := not + strings.Replace(value, "+", "*", 1)
		switch words[i] {
		case "!":
			not = "!"
			continue
		case "-i":
			r.IIF = wild
		case "-o":
			r.OIF = wild
		case "-s", "-d":
			p, _ := netip.ParsePrefix(not + value) // zero if it is negated
			if words[i] == "-s" {
				r.Source, r.BySource = p, true
				if not != "" {
					r.NotSource, _ = netip.ParsePrefix(value)
					r.SourceNegated = true
				}
			} else {
				r.Destination = p
			}
			r.Loopback = r.Loopback || p.Masked().Addr().IsLoopback()
			r.Partly = true
		case "-p":
			r.Proto = protocols[value]
			r.Partly = r.Partly || r.Proto == 0 || not != ""
		case "--dport":
			r.Ports = portRange(not + value)
			r.Partly = r.Partly || r.Ports == [2]uint16{}
		case "--dports":
			for j, text := range strings.SplitN(value, ",", len(r.Multiport)) {
				r.Multiport[j] = portRange(not + text)
			}
			r.Partly = r.Partly || r.Multiport[0] == [2]uint16{}
		case "--ctorigdstport":
			r.OriginalPorts, r.Partly = portRange(not+value), true
		case "--ctstate", "--state":
			r.Old = not == "" && !strings.Contains(value, "NEW")
			r.Partly = r.Partly || !r.Old
		case "-j", "-g":
			switch value {
			case "ACCEPT":
				r.Action = Accept
			case "DROP", "REJECT":
				r.Action = Drop
			case "RETURN":
				r.Action = Return
			case "DNAT", "REDIRECT":
				r.Action, r.Target = Translate, value
				r.NewAddr, r.NewPort = listedDestination(words[i+2:])
			default:
				r.Action, r.To = Jump, value // targets such as LOG are no chains, so the packet continues
			}
			return r
		case "--comment":
			r.Ours = value == Comment
		case "-m": // the options of the match follow as words of their own
		default:
			r.Partly = true
			r.BySource = r.BySource || words[i] == "--match-set" || words[i] == "--src-range"
			not = ""
			continue
		}
		not = ""
		i++
	}
	return r
}
