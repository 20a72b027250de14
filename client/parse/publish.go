// Package parse converts the values of flags to the types of package model. Stack files and Docker's API share some,
// such as the requests for host access and GPUs. If a part of a value is invalid, the whole value is refused, and the
// error names that part.
package parse

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
)

// Publish parses a --publish of a service: [IP:][PUB:]TARGET[/PROTO], or published=,target=,protocol=,mode=,ip=. For
// a range such as 8080-8082:80-82, it returns each port. A port on the mesh is private if ip is a range or a loopback
// address. For another address, only the cluster knows whether it is a floating IP.
func Publish(s string) ([]model.PortSpec, error) {
	if err := checkPortSeparators(s); err != nil {
		return nil, fmt.Errorf("--publish %q: %w", s, err)
	}
	if strings.Contains(s, "=") {
		p, err := publishLong(s, ports)
		if err != nil {
			return nil, fmt.Errorf("--publish %q: %w", s, err)
		}
		return p, nil
	}
	p, err := publishShort(s)
	if err != nil {
		return nil, fmt.Errorf("--publish %q: %w", s, err)
	}
	return p, nil
}

func publishShort(s string) ([]model.PortSpec, error) {
	spec, protoText, hasProto := strings.Cut(s, "/")
	base := model.PortSpec{}
	if hasProto {
		proto, err := model.ParseProtocol(protoText)
		if err != nil {
			return nil, err
		}
		base.Protocol = proto
	}
	published, target, hasPublished := "", spec, false
	if i := strings.LastIndexByte(spec, ':'); i >= 0 {
		published, target, hasPublished = spec[:i], spec[i+1:], true
	}
	if strings.Contains(published, ":") {
		return nil, errors.New("an address needs the long form: ip=ADDRESS,published=PORT,target=PORT")
	}
	if hasPublished && published == "" {
		return nil, fmt.Errorf("the published port is missing: expected [PUB:]TARGET[/PROTO]")
	}
	return ports(base, published, target)
}

func publishLong(s string, expand expander) ([]model.PortSpec, error) {
	var base model.PortSpec
	var published, target, ip string
	seen := map[string]bool{}
	for field := range strings.SplitSeq(s, ",") {
		k, v, ok := strings.Cut(field, "=")
		if !ok {
			return nil, fmt.Errorf("%q: expected KEY=VALUE", field)
		}
		if seen[k] {
			return nil, fmt.Errorf("%s is given twice", k)
		}
		seen[k] = true
		var err error
		switch k {
		case "target":
			target = v
		case "published":
			published = v
		case "protocol":
			base.Protocol, err = model.ParseProtocol(v)
		case "mode":
			base.Mode, err = model.ParsePublishMode(v)
		case "name":
			base.Name = v
		case "ip":
			ip = v
		default:
			err = fmt.Errorf("there is no key %q: target, published, protocol, mode, ip and name are known", k)
		}
		if err != nil {
			return nil, err
		}
	}
	if seen["ip"] {
		var err error
		if base, err = withHostIP(base, ip); err != nil {
			return nil, err
		}
	}
	if target == "" {
		return nil, fmt.Errorf("target is missing")
	}
	return expand(base, published, target)
}

// withHostIP returns the port with the address or range of the option ip=.
func withHostIP(p model.PortSpec, text string) (model.PortSpec, error) {
	addr, addrErr := netip.ParseAddr(text)
	addrs, rangeErr := netip.ParsePrefix(text)
	mayFloat := addr.IsGlobalUnicast()
	switch {
	case addrErr != nil && rangeErr != nil:
		return p, fmt.Errorf("ip %q is not an IP address or a range such as 100.64.0.0/10", text)
	case p.Mode == model.PublishHost && rangeErr == nil:
		return p, fmt.Errorf("ip=%s is a range, which needs a service's port on the routing mesh: name one address", text)
	case p.Mode == model.PublishHost || mayFloat || addr.IsUnspecified():
		return p.At(addr), nil
	case addrErr == nil:
		addrs = netip.PrefixFrom(addr, addr.BitLen())
	}
	p.HostIP, p.PrefixLen = addrs.Addr(), uint32(addrs.Bits())
	return p, model.ValidatePrivateRange(addrs)
}

// expander converts a published range and a target range to ports.
type expander func(base model.PortSpec, published, target string) ([]model.PortSpec, error)

// ports pairs the ports of two ranges of equal length.
func ports(base model.PortSpec, published, target string) ([]model.PortSpec, error) {
	tFrom, tTo, err := portRange("target", target)
	if err != nil {
		return nil, err
	}
	pFrom, pTo := 0, 0
	if published != "" && published != "0" {
		if pFrom, pTo, err = portRange("published", published); err != nil {
			return nil, err
		}
		if pTo-pFrom != tTo-tFrom {
			return nil, fmt.Errorf("%d published ports for %d target ports: the ranges must have the same length", pTo-pFrom+1, tTo-tFrom+1)
		}
	}
	var out []model.PortSpec
	for i := range tTo - tFrom + 1 {
		p := base
		p.Target = uint16(tFrom + i)
		if pFrom != 0 {
			p.Published = uint16(pFrom + i)
		}
		out = append(out, p)
	}
	return out, nil
}

func portRange(what, s string) (from, to int, err error) {
	a, b, isRange := strings.Cut(s, "-")
	if from, err = port(what, a); err != nil {
		return 0, 0, err
	}
	if !isRange {
		return from, from, nil
	}
	if to, err = port(what, b); err != nil {
		return 0, 0, err
	}
	if to < from {
		return 0, 0, fmt.Errorf("the %s range %s runs backwards", what, s)
	}
	return from, to, nil
}

func port(what, s string) (int, error) {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil || n == 0 || s[0] == '+' {
		return 0, fmt.Errorf("the %s port %q is not a number from 1 to 65535", what, s)
	}
	return int(n), nil
}

// AllPublish parses all --publish flags of a service. Identical ports are merged. If a published port has two
// different targets, it returns an error. TCP and UDP ports are independent.
func AllPublish(args []string) ([]model.PortSpec, error) {
	var out []model.PortSpec
	byNumber := map[uint16][]model.PortSpec{}
	for _, s := range args {
		ps, err := Publish(s)
		if err != nil {
			return nil, err
		}
		if err := limits.ServicePorts(max(len(ps), len(out))).Check(); err != nil {
			return nil, fmt.Errorf("--publish: %w", err)
		}
		for _, p := range ps {
			if slices.Contains(byNumber[p.Published], p) {
				continue
			}
			for _, q := range byNumber[p.Published] {
				if p.Clashes(q) {
					return nil, fmt.Errorf("--publish %q: port %d/%s is published twice, as %s and as %s: give one of them another port", s, p.Published, p.Protocol, q, p)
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
