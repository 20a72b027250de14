// Package driver describes the network drivers: the scope of their networks, the source of the addresses, the way of
// the packets, and the options. All code that depends on the driver of a network uses this table, and does not
// compare driver names. The package is pure. Package overlay implements the drivers bridge and overlay in the fabric.
// The packages macvlan and cni create interfaces of sandboxes.
package driver

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Driver describes a driver.
type Driver struct {
	Name string
	// Summary is a short description for help texts.
	Summary string
	// Cluster means that its networks exist in the whole cluster and are managed by the managers. Networks of other
	// drivers are node-local, except for those with NetworkSpec.LAN, for which Of sets it.
	Cluster bool
	// Predefined means that each node has one network of this driver, which cannot be removed. Only means that no
	// other network of this driver can be created.
	Predefined, Only bool
	// Stack means that the network stands for a whole network stack, which is chosen when a sandbox is created. It
	// has no endpoints.
	Stack bool
	// Direct means that the members are on a network outside the cluster. Their packets do not pass the fabric, and
	// our published ports do not lead to them.
	Direct bool
	// Addresses is the source of the members' addresses.
	Addresses Addresses
	Options   []Option
}

// Addresses is the source of the addresses of a network's members.
type Addresses uint8

const (
	Ours   Addresses = iota // we allocate them from a given or chosen subnet
	Named                   // we allocate them from a subnet that must be given, because it belongs to an outside network
	Theirs                  // the driver assigns them when it creates the interface
	Nobody                  // there are no members
)

// all is never modified. The first driver is the default.
var all = []Driver{
	{
		Name: model.DriverBridge, Summary: "a virtual switch on this node, with access to other networks", Predefined: true,
		Options: []Option{
			{Name: ICC, Docker: "com.docker.network.bridge.enable_icc", Help: "false: members cannot reach each other", Values: truth},
			{Name: Masquerade, Docker: "com.docker.network.bridge.enable_ip_masquerade", Help: "false: members keep their source address when they leave the host", Values: truth},
			mtu,
			{Name: HostBinding, Docker: ofBridge + "host_binding_ipv4", Help: "host address for ports that name none"},
			{Name: InterfacePrefix, Docker: "com.docker.network.container_iface_prefix",
				Help: "prefix of the interface's name in a container (default: eth)"},
		},
	},
	{
		Name: model.DriverMacvlan, Summary: "interfaces on a physical network of this host", Addresses: Named, Direct: true,
		Options: []Option{
			{Name: Parent, Help: "the host's interface; for PARENT.ID, a VLAN interface is created", Required: true},
			{Name: MacvlanMode, Help: "macvlan mode of the interfaces", Values: []string{"bridge", "vepa", "private", "passthru"}},
			mtu,
		},
	},
	{
		Name: model.DriverCNI, Summary: "interfaces created by CNI plugins", Addresses: Theirs, Direct: true,
		Options: []Option{
			{Name: Conf, Help: "configuration file, .conflist or .conf; it is read only once", Required: true},
			{Name: BinDir, Help: "directories of the plugins, separated by colons (default: the daemon's CNI_PATH, or /opt/cni/bin)"},
		},
	},
	{
		Name: model.DriverOverlay, Summary: "a virtual switch across the cluster", Cluster: true,
		Options: []Option{
			{Name: model.OptionVNI, Help: "VXLAN identifier (default: chosen)"},
			{Name: model.OptionEncrypted, Help: "the same as --encrypted; needs no value"},
			{Name: model.OptionMulticast, Help: "the same as --multicast; needs no value"},
			mtu,
		},
	},
	{Name: model.DriverHost, Summary: "the host's own stack", Predefined: true, Only: true, Stack: true, Addresses: Nobody},
	{Name: model.DriverNone, Summary: "loopback alone", Predefined: true, Only: true, Stack: true, Addresses: Nobody},
}

// All returns the drivers. The first one is the default.
func All() []Driver { return slices.Clone(all) }

// Find returns the driver with a name.
func Find(name string) (Driver, bool) {
	i := slices.IndexFunc(all, func(d Driver) bool { return d.Name == name })
	if i < 0 {
		return Driver{}, false
	}
	return all[i], true
}

// Of returns the driver of a network, or the zero Driver if it is unknown.
func Of(n model.Network) Driver {
	d, _ := Find(n.Spec.Driver)
	d.Cluster = d.Cluster || n.Spec.LAN
	return d
}

// Predefined returns the names of the networks that every node has. Each has the name of its driver.
func Predefined() []string { return names(func(d Driver) bool { return d.Predefined }) }

// Makeable returns the names of the drivers for new networks.
func Makeable() []string { return names(func(d Driver) bool { return !d.Only }) }

func names(keep func(Driver) bool) []string {
	var out []string
	for _, d := range all {
		if keep(d) {
			out = append(out, d.Name)
		}
	}
	return out
}
