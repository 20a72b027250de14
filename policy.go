package swarmnet

import (
	"errors"
	"fmt"
	"net/netip"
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
