package parse

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

const sharedPrefix = "container:"

// attach parses the flags that select the networks of the sandbox.
func (in Sandbox) attach(out *model.SandboxSpec) error {
	networks := in.Networks
	if len(networks) == 0 {
		networks = []string{model.DriverBridge}
	}
	for _, s := range networks {
		mode, shared, err := networkMode(s)
		if err != nil {
			return err
		}
		if mode != model.ModeNetworks {
			if len(networks) > 1 {
				return fmt.Errorf("--network %s cannot be combined with another --network: the container has no stack of its own to connect", s)
			}
			out.Mode, out.SharedWith = mode, model.TaskID(shared)
			return nil
		}
		a, err := SandboxAttachment(s)
		if err != nil {
			return err
		}
		for _, b := range out.Networks {
			if a.Network == b.Network {
				return fmt.Errorf("--network %q: the network is given twice", s)
			}
		}
		out.Networks = append(out.Networks, a)
	}
	return in.toFirst(&out.Networks[0])
}

// toFirst applies --ip, --ip6, --mac-address and --network-alias to the first network, like docker. It returns an
// error if --network has the same setting.
func (in Sandbox) toFirst(first *model.NetworkAttachment) error {
	flags, err := EndpointFlags(in.IP, in.IP6)
	if err != nil {
		return err
	}
	if len(flags) > 0 && len(first.Addrs) > 0 {
		return fmt.Errorf("--ip and --ip6 cannot be combined with an address in --network: give it once")
	}
	if in.MAC != "" && !first.MAC.IsZero() {
		return fmt.Errorf("--mac-address cannot be combined with mac-address= in --network: give it once")
	}
	if len(in.Aliases) > 0 && len(first.Aliases) > 0 {
		return fmt.Errorf("--network-alias cannot be combined with alias= in --network: give them in one place")
	}
	first.Addrs = append(first.Addrs, flags...)
	for _, alias := range in.Aliases {
		if alias == "" {
			return errors.New("--network-alias \"\": expected a name")
		}
		first.Aliases = append(first.Aliases, alias)
	}
	if in.MAC != "" {
		if first.MAC, err = hostMAC(in.MAC); err != nil {
			return fmt.Errorf("--mac-address %w", err)
		}
	}
	return nil
}

func networkMode(s string) (mode model.NetworkMode, shared string, err error) {
	switch s {
	case model.DriverNone:
		return model.ModeNone, "", nil
	case model.DriverHost:
		return model.ModeHost, "", nil
	}
	if shared, ok := strings.CutPrefix(s, sharedPrefix); ok {
		if shared == "" || strings.ContainsAny(shared, ",=") {
			return 0, "", fmt.Errorf("--network %q: expected container:NAME, the name or id of a container", s)
		}
		return model.ModeShared, shared, nil
	}
	return model.ModeNetworks, "", nil
}

// SandboxAttachment parses a --network of `run`:
// NETWORK[,alias=NAME…][,ip=…][,ip6=…][,mac-address=…][,gw-priority=N]. The first part may also be name=NETWORK. The
// network is not resolved yet.
func SandboxAttachment(s string) (model.NetworkAttachment, error) {
	var a model.NetworkAttachment
	seen := map[string]bool{}
	for i, field := range strings.Split(s, ",") {
		k, v, ok := strings.Cut(field, "=")
		if i == 0 && !ok {
			k, v, ok = "name", field, true
		}
		switch {
		case !ok:
			return a, fmt.Errorf("--network %q: %q is not understood: expected KEY=VALUE", s, field)
		case v == "":
			return a, fmt.Errorf("--network %q: %s has no value", s, k)
		case seen[k] && k != "alias":
			return a, fmt.Errorf("--network %q: %s is given twice", s, k)
		}
		seen[k] = true
		if err := setAttachment(&a, k, v); err != nil {
			return a, fmt.Errorf("--network %q: %w", s, err)
		}
	}
	if a.Network == "" {
		return a, fmt.Errorf("--network %q: the network's name is missing", s)
	}
	switch a.Network {
	case model.DriverHost, model.DriverNone:
		return a, fmt.Errorf("--network %q: %s takes no settings", s, a.Network)
	}
	return a, nil
}

func setAttachment(a *model.NetworkAttachment, key, value string) (err error) {
	switch key {
	case "name":
		a.Network = model.NetworkID(value)
	case "alias":
		a.Aliases = append(a.Aliases, value)
	case "ip", "ip6":
		var addr netip.Addr
		if addr, err = hostAddr(key, value); err == nil {
			a.Addrs = append(a.Addrs, addr)
		}
	case "mac-address":
		if a.MAC, err = hostMAC(value); err != nil {
			err = fmt.Errorf("%s %w", key, err)
		}
	case "gw-priority":
		if a.GatewayPriority, err = GatewayPriority(value); err != nil {
			err = fmt.Errorf("%s %w", key, err)
		}
	default:
		err = fmt.Errorf("there is no key %q: name, alias, ip, ip6, mac-address and gw-priority are known", key)
	}
	return err
}

// EndpointFlags parses --ip and --ip6. Each may be empty.
func EndpointFlags(ip, ip6 string) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, f := range []struct{ flag, value string }{{"ip", ip}, {"ip6", ip6}} {
		if f.value == "" {
			continue
		}
		a, err := hostAddr(f.flag, f.value)
		if err != nil {
			return nil, fmt.Errorf("--%w", err)
		}
		out = append(out, a)
	}
	return out, nil
}

// hostAddr parses an address of the family that key stands for. Zones are refused, because a link of the host does
// not exist in the sandbox.
func hostAddr(key, s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	family := map[string]string{"ip": "IPv4", "ip6": "IPv6"}[key]
	switch {
	case err != nil || a.Zone() != "" || a.Is4() != (key == "ip") || a.Is4In6():
		return a, fmt.Errorf("%s %q is not an %s address", key, s, family)
	case a.IsUnspecified() || a.IsMulticast() || a.IsLoopback():
		return a, fmt.Errorf("%s %s is not an address for a container", key, s)
	}
	return a, nil
}

// hostMAC parses an Ethernet address and checks that an interface can have it.
func hostMAC(s string) (model.MAC, error) {
	m, err := model.ParseMAC(s)
	switch {
	case err != nil:
		return m, err
	case m[0]&1 != 0:
		return m, fmt.Errorf("%q is a multicast MAC address: the first byte must be even", s)
	case m.IsZero():
		return m, fmt.Errorf("%q is not an address for an interface", s)
	}
	return m, nil
}

// GatewayPriority parses a priority, a signed 32-bit integer.
func GatewayPriority(s string) (int, error) {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number", s)
	}
	return int(n), nil
}
