package parse

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// Attachment parses a --network of a service: [name=]NETWORK[,alias=NAME…][,ip=…][,ip6=…]. The network is not
// resolved yet.
func Attachment(s string) (model.NetworkAttachment, error) {
	var a model.NetworkAttachment
	for i, field := range strings.Split(s, ",") {
		k, v, ok := strings.Cut(field, "=")
		switch {
		case i == 0 && !ok && field != "":
			a.Network = model.NetworkID(field)
		case ok && k == "name" && v != "" && a.Network == "":
			a.Network = model.NetworkID(v)
		case ok && k == "alias" && v != "":
			a.Aliases = append(a.Aliases, v)
		case k == "ip", k == "ip6":
			addr, err := hostAddr(k, v)
			if err != nil {
				return a, fmt.Errorf("--network %q: %w", s, err)
			}
			a.ChosenAddrs = append(a.ChosenAddrs, addr)
			slices.SortFunc(a.ChosenAddrs, netip.Addr.Compare)
		default:
			return a, fmt.Errorf("--network %q: %q is not understood: expected NETWORK[,alias=NAME…][,ip=…][,ip6=…]",
				s, field)
		}
	}
	if a.Network == "" {
		return a, fmt.Errorf("--network %q: the network's name is missing", s)
	}
	return a, nil
}

// Attachments parses all --network flags of a service.
func Attachments(args []string) ([]model.NetworkAttachment, error) {
	var out []model.NetworkAttachment
	for _, s := range args {
		a, err := Attachment(s)
		if err != nil {
			return nil, err
		}
		for _, b := range out {
			if a.Network == b.Network {
				return nil, fmt.Errorf("--network %q: the network is given twice", s)
			}
		}
		out = append(out, a)
	}
	return out, nil
}

// Labels parses all KEY[=VALUE] values of a flag. It returns an error if a key is given twice.
func Labels(flag string, args []string) (map[string]string, error) {
	if len(args) == 0 {
		return nil, nil
	}
	out := make(map[string]string, len(args))
	for _, s := range args {
		k, v, _ := strings.Cut(s, "=")
		if strings.TrimSpace(k) == "" {
			return nil, fmt.Errorf("--%s %q: the key is missing: expected KEY=VALUE", flag, s)
		}
		if _, ok := out[k]; ok {
			return nil, fmt.Errorf("--%s %q: %s is given twice", flag, s, k)
		}
		out[k] = v
	}
	return out, nil
}

// RemoveLabels deletes the labels that the values of a flag name, as KEY or KEY=VALUE. A missing key is no error.
func RemoveLabels(labels map[string]string, flag string, args []string) error {
	for _, arg := range args {
		delete(labels, arg)
		key, named, _ := strings.Cut(arg, "=")
		if value, ok := labels[key]; ok && value != named {
			return fmt.Errorf("--%s %q: the label has another value: give only its key, %s", flag, arg, key)
		}
		delete(labels, key)
	}
	return nil
}

// Env parses all --env flags: KEY=VALUE, or KEY for the caller's value, which must exist. The last value of a key
// takes precedence.
func Env(args []string, lookup func(string) (string, bool)) ([]string, error) {
	var out []string
	index := map[string]int{}
	for _, s := range args {
		k, _, ok := strings.Cut(s, "=")
		if k == "" {
			return nil, fmt.Errorf("--env %q: the name is missing: expected KEY=VALUE", s)
		}
		if !ok {
			v, found := lookup(k)
			if !found {
				return nil, fmt.Errorf("--env %q: there is no such variable here to take the value from: give KEY=VALUE", s)
			}
			s = k + "=" + v
		}
		if i, dup := index[k]; dup {
			out[i] = s
			continue
		}
		index[k] = len(out)
		out = append(out, s)
	}
	return out, nil
}

// Host parses an entry of the hosts file: NAME:ADDRESS, like docker, or NAME=ADDRESS. The address host-gateway
// stands for the host of the sandbox.
func Host(flag, s string) (model.HostEntry, error) {
	i := strings.IndexAny(s, ":=")
	if i <= 0 {
		return model.HostEntry{}, fmt.Errorf("--%s %q: expected NAME:ADDRESS", flag, s)
	}
	if s[i+1:] == "host-gateway" {
		s = s[:i+1] + overlay.HostAddr
	}
	a, err := netip.ParseAddr(strings.Trim(s[i+1:], "[]"))
	if err != nil {
		return model.HostEntry{}, fmt.Errorf("--%s %q: %q is not an IP address", flag, s, s[i+1:])
	}
	return model.HostEntry{Name: s[:i], Addr: a}, nil
}

// Addrs parses the IP addresses of a flag.
func Addrs(flag string, args []string) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, s := range args {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return nil, fmt.Errorf("--%s %q is not an IP address", flag, s)
		}
		out = append(out, a)
	}
	return out, nil
}

// Prefix parses a subnet. It returns an error if host bits are set, because the address or the length may be a typing
// error.
func Prefix(flag, s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return p, fmt.Errorf("--%s %q is not a subnet: expected ADDRESS/LENGTH", flag, s)
	}
	if p != p.Masked() {
		return p, fmt.Errorf("--%s %q has host bits set: did you mean %s?", flag, s, p.Masked())
	}
	return p, nil
}

// Scale parses SERVICE=REPLICAS.
func Scale(s string) (service string, replicas uint32, err error) {
	name, n, ok := strings.Cut(s, "=")
	if !ok || name == "" {
		return "", 0, fmt.Errorf("%q: expected SERVICE=REPLICAS", s)
	}
	v, err := strconv.ParseUint(n, 10, 32)
	if err != nil || strconv.FormatUint(v, 10) != n {
		return "", 0, fmt.Errorf("%q: %q is not a number of replicas", s, n)
	}
	return name, uint32(v), nil
}
