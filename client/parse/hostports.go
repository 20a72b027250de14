package parse

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
)

// HostPorts parses all --publish flags of `run`. It returns an error if a port is published twice.
func HostPorts(args []string) ([]model.PortSpec, error) {
	var out []model.PortSpec
	byNumber := map[uint16][]model.PortSpec{}
	for _, s := range args {
		ps, err := HostPort(s)
		if err != nil {
			return nil, err
		}
		if err := limits.SandboxPorts(len(out) + len(ps)).Check(); err != nil {
			return nil, fmt.Errorf("--publish: %w", err)
		}
		for _, p := range ps {
			for _, q := range byNumber[p.Published] {
				if p.Clashes(q) {
					return nil, fmt.Errorf("--publish %q: port %d/%s is published twice", s, p.Published, p.Protocol)
				}
			}
			if p.Published != 0 {
				byNumber[p.Published] = append(byNumber[p.Published], p)
			}
			out = append(out, p)
		}
	}
	return out, nil
}

// HostPort parses a --publish of `run`. It accepts docker's form [[IP:][PUBLISHED]:]TARGET[/PROTO], with IPv6
// addresses in brackets, and published=,target=,protocol=,ip=. Both ports may be ranges. Without a published port,
// the node chooses one. If a published range has a single target port, the node takes the first free port of the
// range.
func HostPort(s string) ([]model.PortSpec, error) {
	ports, err := hostPort(s)
	if err != nil {
		return nil, fmt.Errorf("--publish %q: %w", s, err)
	}
	for i := range ports {
		ports[i].Mode = model.PublishHost
	}
	return ports, nil
}

func hostPort(s string) ([]model.PortSpec, error) {
	if err := checkPortSeparators(s); err != nil {
		return nil, err
	}
	if strings.Contains(s, "=") {
		return hostPortLong(s)
	}
	spec, protoText, hasProto := strings.Cut(s, "/")
	var base model.PortSpec
	if hasProto {
		var err error
		if base.Protocol, err = model.ParseProtocol(protoText); err != nil {
			return nil, err
		}
	}
	front, target, hasFront := cutLast(spec, ":")
	if !hasFront {
		return hostRange(base, "", spec)
	}
	addr, published, hasAddr := cutLast(front, ":")
	if !hasAddr {
		if front == "" {
			return nil, fmt.Errorf("the published port is missing: give only TARGET to get a free one")
		}
		return hostRange(base, front, target)
	}
	host, err := publishAddr(addr)
	if err != nil {
		return nil, err
	}
	return hostRange(base.At(host), published, target)
}

// hostRange pairs two ranges like ports. For a single target port, it returns the published range as a choice.
func hostRange(base model.PortSpec, published, target string) ([]model.PortSpec, error) {
	if base.Protocol == model.SCTP {
		return nil, fmt.Errorf("sctp cannot be published for a container: tcp and udp can")
	}
	from, to, err := portRange("published", published)
	if one, terr := port("target", target); err == nil && terr == nil && to > from {
		base.Target, base.Published, base.PublishedTo = uint16(one), uint16(from), uint16(to)
		return []model.PortSpec{base}, nil
	}
	return ports(base, published, target)
}

func cutLast(s, sep string) (before, after string, found bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return "", s, false
}

// publishAddr parses the address to publish on.
func publishAddr(s string) (netip.Addr, error) {
	text, bracketed := s, false
	if inner, ok := strings.CutPrefix(s, "["); ok {
		if text, bracketed = strings.CutSuffix(inner, "]"); !bracketed {
			return netip.Addr{}, fmt.Errorf("%q is not an IP address", s)
		}
	}
	a, err := netip.ParseAddr(text)
	switch {
	case err != nil || a.Zone() != "" || bracketed && a.Is4():
		return a, fmt.Errorf("%q is not an IP address of this host", s)
	case a.Is6() && !bracketed:
		return a, fmt.Errorf("an IPv6 address is written in brackets: [%s]:PUBLISHED:TARGET", a)
	}
	return a, nil
}

func hostPortLong(s string) ([]model.PortSpec, error) {
	said := false
	for field := range strings.SplitSeq(s, ",") {
		k, v, _ := strings.Cut(field, "=")
		if k != "mode" {
			continue
		}
		said = true
		if v != "host" {
			return nil, fmt.Errorf("mode %q: a container is published on its own node, with mode=host; the mesh is for services", v)
		}
	}
	if !said {
		s += ",mode=host"
	}
	return publishLong(s, hostRange)
}

// TargetPort parses the argument PORT[/PROTO] of `port`. The default protocol is TCP.
func TargetPort(s string) (uint16, model.Protocol, error) {
	text, protoText, hasProto := strings.Cut(s, "/")
	n, err := port("target", text)
	if err != nil {
		return 0, 0, err
	}
	proto := model.TCP
	if hasProto {
		if proto, err = model.ParseProtocol(protoText); err != nil {
			return 0, 0, err
		}
	}
	return uint16(n), proto, nil
}

// number parses a decimal number without a sign or leading zeros.
func number(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil || strconv.FormatUint(n, 10) != s {
		return 0, fmt.Errorf("%q is not a number", s)
	}
	return uint32(n), nil
}

// checkPortSeparators returns an error for the usual slips in the short form of --publish.
func checkPortSeparators(s string) error {
	front, last, _ := cutLast(s, ":")
	isShortForm := front != "" && !strings.Contains(s, "=")
	if _, err := model.ParseProtocol(last); err == nil && last != "" && isShortForm {
		return fmt.Errorf("the protocol follows a slash: write %s/%s", front, last)
	}
	published, target, _ := strings.Cut(s, "=")
	if _, err := port("published", published); err == nil && target != "" {
		return fmt.Errorf("a colon separates the ports: write %s:%s", published, target)
	}
	return nil
}
