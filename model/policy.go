package model

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// MaxSources is the maximum number of entries in ServiceSpec.AllowFrom.
const MaxSources = 1000

// LabelAllowFrom stands for ServiceSpec.AllowFrom in Docker's specs and in stack files.
const LabelAllowFrom = "swarmnet.allow-from"

// Source is an entry of ServiceSpec.AllowFrom. Exactly one field is set. Sources with the same meaning are equal.
type Source struct {
	Service string // name in lower case; the service need not exist
	Range   netip.Prefix
}

// ServiceSource returns the source that stands for the tasks of a service.
func ServiceSource(name string) Source { return Source{Service: strings.ToLower(name)} }

// ParseSource parses the name of a service, an address, or a range such as 10.1.0.0/16.
func ParseSource(text string) (Source, error) {
	if checkName("service", text, 63, false) == nil {
		return ServiceSource(text), nil
	}
	p := parseRange(text)
	if !p.IsValid() {
		return Source{}, fmt.Errorf("source %q is not one service name, address or range such as 10.1.0.0/16", text)
	}
	if err := checkRange("source", text, p); err != nil {
		return Source{}, err
	}
	return Source{Range: p}, nil
}

// parseRange parses an address or a range. The result is invalid after an error.
func parseRange(text string) netip.Prefix {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, _ := netip.ParsePrefix(text)
	return p
}

// checkRange refuses a range that would not match what its text seems to say.
func checkRange(noun, text string, p netip.Prefix) error {
	switch {
	case p.Addr().Is4In6():
		return fmt.Errorf("%s %q is IPv4 in the form of IPv6: write it as IPv4", noun, text)
	case p != p.Masked():
		return fmt.Errorf("%s %q has host bits: write %s for the range, or %s for one address",
			noun, text, p.Masked(), p.Addr())
	}
	return nil
}

func (s Source) String() string {
	if s.Range.IsValid() {
		return s.Range.String()
	}
	return s.Service
}

// HasPolicy reports whether the service's tasks accept only some clients.
func (s ServiceSpec) HasPolicy() bool { return len(s.AllowFrom) > 0 }

func (s ServiceSpec) validatePolicy() error {
	switch n := len(s.AllowFrom); {
	case n > MaxSources:
		return fmt.Errorf("%d sources are too many for a policy: at most %d are possible", n, MaxSources)
	case n > 0 && OnHost(s.Networks):
		return errors.New("a service on network host cannot have a policy, because its tasks listen on their hosts: " +
			"use the hosts' firewall, or another network")
	}
	for _, text := range s.AllowFrom {
		if _, err := ParseSource(text); err != nil {
			return err
		}
	}
	return nil
}

const (
	// MaxDestinations is the maximum number of entries in ServiceSpec.AllowTo.
	MaxDestinations = 1000
	// NoDestination is the only entry of a ServiceSpec.AllowTo that allows nothing.
	NoDestination = "none"
	// AnyDestination stands for an empty ServiceSpec.AllowTo in ParseAllowTo.
	AnyDestination = "any"
	// LabelAllowTo stands for ServiceSpec.AllowTo in Docker's specs and in stack files.
	LabelAllowTo = "swarmnet.allow-to"
)

// Destination is an entry of ServiceSpec.AllowTo. Destinations with the same meaning are equal.
type Destination struct {
	Range netip.Prefix
	Port  uint16 // of TCP, UDP and SCTP; 0: all ports and protocols
}

// DestinationAt returns the destination of one address.
func DestinationAt(a netip.Addr, port uint16) Destination {
	return Destination{netip.PrefixFrom(a, a.BitLen()), port}
}

// ParseDestination parses an address or a range, with an optional port: 10.1.0.0/16, 192.0.2.7:443, [2001:db8::7]:443,
// 2001:db8::/32:443.
func ParseDestination(text string) (Destination, error) {
	var d Destination
	host := text
	i := strings.LastIndexByte(text, ':')
	if i >= 0 && (strings.ContainsAny(text[:i], "/]") || strings.Count(text, ":") == 1) {
		port, err := strconv.ParseUint(text[i+1:], 10, 16)
		if err != nil || port == 0 {
			return d, fmt.Errorf("destination %q: expected ADDRESS or CIDR, and one :PORT from 1 to 65535", text)
		}
		host, d.Port = text[:i], uint16(port)
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	d.Range = parseRange(host)
	switch {
	case !d.Range.IsValid():
		return d, fmt.Errorf("destination %q is not an address or range such as 192.0.2.7:443 or 10.1.0.0/16", text)
	case d.Range.Addr().IsLoopback():
		return d, fmt.Errorf("destination %q is the task itself: for its host, give an address of the host", text)
	}
	return d, checkRange("destination", text, d.Range)
}

// String returns a form without brackets, which shells and YAML would interpret.
func (d Destination) String() string {
	text := d.Range.String()
	if d.Range.IsSingleIP() && (d.Port == 0 || d.Range.Addr().Is4()) {
		text = d.Range.Addr().String()
	}
	if d.Port != 0 {
		text += ":" + strconv.Itoa(int(d.Port))
	}
	return text
}

// ParseAllowTo parses NoDestination, AnyDestination, or destinations separated by commas. It returns the entries of
// ServiceSpec.AllowTo in their canonical form and order.
func ParseAllowTo(text string) ([]string, error) {
	list := strings.Split(text, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
		if d, err := ParseDestination(list[i]); err == nil {
			list[i] = d.String()
		}
	}
	slices.Sort(list)
	list = slices.Compact(list)
	if slices.Equal(list, []string{AnyDestination}) {
		return nil, nil
	}
	return list, validateAllowTo(list)
}

func validateAllowTo(list []string) error {
	if len(list) > MaxDestinations {
		return fmt.Errorf("%d destinations are too many: at most %d are possible", len(list), MaxDestinations)
	}
	for _, text := range list {
		if len(list) > 1 && (text == NoDestination || text == AnyDestination) {
			return fmt.Errorf("%s cannot be combined with other destinations", text)
		}
		if _, err := ParseDestination(text); err != nil && text != NoDestination {
			return err
		}
	}
	return nil
}

// HasEgressPolicy reports whether the service's tasks may connect only to some destinations outside their networks.
func (s ServiceSpec) HasEgressPolicy() bool { return len(s.AllowTo) > 0 }

func (s ServiceSpec) validateEgress() error {
	switch {
	case !s.HasEgressPolicy():
		return nil
	case OnHost(s.Networks):
		return errors.New("a service on network host cannot have --allow-to, because its tasks connect as their " +
			"hosts: use the hosts' firewall, or another network")
	case !s.Mode.OwnsTasks():
		return errors.New("an external service cannot have --allow-to, because its containers may have other " +
			"networks: put them on an internal network")
	}
	return validateAllowTo(s.AllowTo)
}
