package daemon

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/client/plugins/docker"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	gossipmember "github.com/swarmnet/swarmnet/overlay/gossip/member"
)

// Config has the settings of a daemon. A zero field stands for its default, which `swarmnet daemon --help` shows.
type Config struct {
	DataDir    string // persistent state; default /var/lib/swarmnet
	RunDir     string // runtime files: sockets, namespaces, tasks; default /run/swarmnet
	SocketPath string // of the local API; default RunDir/swarmnet.sock
	// SocketGroup is the name or number of a group that may use the socket; default: none.
	SocketGroup string
	// AuditLog is the absolute path of the audit log, or syslog; default: none is kept.
	AuditLog string
	// NotifySocket is the socket at which systemd waits for the daemon to be ready; default: none.
	NotifySocket string
	// ListenAddr is the HOST:PORT of the managers' mTLS listener. By default, it listens on port 4747 of every address.
	ListenAddr string
	// AdvertiseAddr is the HOST[:PORT] at which other nodes reach this one; default: the host's only address. HOST is
	// an address of the host, its public address behind 1:1 NAT, or the name of an interface.
	AdvertiseAddr string
	// DataPathAddr is such a HOST for VXLAN and WireGuard; default: the advertised host.
	DataPathAddr string
	// TrustedUnderlay allows unencrypted networks between nodes with public addresses.
	TrustedUnderlay bool
	// MetricsAddr is the ADDRESS:PORT of /metrics, /healthz and /readyz. If it is empty, they are not served.
	MetricsAddr string
	// WebAddr is the ADDRESS:PORT of the dashboard. If it is empty, the dashboard is not served.
	WebAddr string
	// DockerAPI is on (the default) or off. With on, sockets in RunDir serve Docker's API.
	DockerAPI string
	// DockerAPIAddr is the ADDRESS:PORT at which a manager serves Docker's API over TLS; default: none.
	DockerAPIAddr string
	// ManagerAddrs are HOST[:PORT] of managers to try in addition to the known ones.
	ManagerAddrs []string
	GossipPort   int // default 7946
	// GossipProbeInterval scales the failure detection of the gossip. 0 means the default.
	GossipProbeInterval time.Duration
	Balancer            string // auto (the default), ipvs or nft
	// IPVSScheduler selects the scheduler of IPVS; default: rr. If it is set, IPVS is required.
	IPVSScheduler string
	// FastPath is off (the default), or auto or all, which mean the same.
	FastPath string
	// HostFirewall is auto (the default) or off. With auto, the daemon adds an accept rule if the host's firewall would
	// drop forwarded packets.
	HostFirewall string
	// RemoteExec is on (the default) or off. With off, clients of managers cannot enter the node's containers.
	RemoteExec string
	// FloatingHook is the absolute path of a program that makes the network route a floating IP to this node; default:
	// none.
	FloatingHook string
	// Flows is on (the default) or off. With off, the node counts no connections.
	Flows string
	// TaskLogBudget limits the bytes of all workloads' logs; default: a tenth of the disk, and at most 4 GiB.
	TaskLogBudget int64
	// TaskLogJournald is on or off (the default). With on, new workloads copy their output to journald.
	TaskLogJournald string
	// DockerSocket is the socket of a Docker engine for which the daemon is a network driver, or off, or auto (the
	// default). auto is the usual socket for the host's main daemon, which has the default RunDir, and otherwise off.
	DockerSocket string
	// AddressPools replace the built-in pools for the subnets of the node's own networks.
	AddressPools []model.AddrPool
	// DNS are the servers for the sandboxes' queries for external names; default: those of ResolvConf.
	DNS        []netip.Addr
	ResolvConf string // default /etc/resolv.conf
	Hostname   string // default: the host's
	// Containerd is the socket of containerd; empty: none is used.
	// InsecureRegistries may be asked without TLS or with any certificate, as HOST[:PORT].
	Containerd         string
	InsecureRegistries []string
	// Snapshotter stores the files of containers. See containerd.CheckSnapshotter.
	Snapshotter string
	// OCIRuntime starts containers: runc (the default) or crun.
	OCIRuntime string
	// RegistryMirrors are asked before a registry. See registry.ParseMirror.
	RegistryMirrors []string
	// Privileges and Ulimits are the defaults for workloads.
	Privileges model.Privileges
	Ulimits    []model.Ulimit
	// MaxFeatureLevel is the highest feature level to which this node, as a manager, lets the cluster rise. By default,
	// it is the highest level of this version. At version.MinLevel, managers can be downgraded to the previous
	// release.
	MaxFeatureLevel int
	Logger          *slog.Logger
}

// FirewallOff is the value of Config.HostFirewall with which the host's firewall is not changed.
const FirewallOff = "off"

// dockerOff turns Config.DockerSocket or Config.DockerAPI off.
const dockerOff = "off"

const (
	defaultListenAddr = ":4747"
	defaultPort       = 4747
	defaultGossipPort = 7946
)

// cniDir returns the directory for the records of CNI attachments. It is next to the node's own networks, which use
// them.
func (c Config) cniDir() string { return filepath.Join(c.DataDir, "local", "cni") }

// withDefaults sets the missing fields to their defaults and returns an error for invalid ones.
func (c Config) withDefaults() (Config, error) {
	setDefault := func(field *string, value string) {
		if *field == "" {
			*field = value
		}
	}
	setDefault(&c.DataDir, "/var/lib/swarmnet")
	setDefault(&c.RunDir, "/run/swarmnet")
	setDefault(&c.SocketPath, filepath.Join(c.RunDir, "swarmnet.sock"))
	setDefault(&c.ListenAddr, defaultListenAddr)
	setDefault(&c.ResolvConf, "/etc/resolv.conf")
	setDefault(&c.Balancer, "auto")
	setDefault(&c.FastPath, "off")
	setDefault(&c.RemoteExec, "on")
	if c.RemoteExec != "on" && c.RemoteExec != "off" {
		return c, fmt.Errorf("--remote-exec %q: expected on or off", c.RemoteExec)
	}
	if c.FloatingHook != "" && !filepath.IsAbs(c.FloatingHook) {
		return c, fmt.Errorf("--floating-hook %q: expected the absolute path of a program", c.FloatingHook)
	}
	setDefault(&c.Flows, "on")
	if c.Flows != "on" && c.Flows != "off" {
		return c, fmt.Errorf("--flows %q: expected on or off", c.Flows)
	}
	setDefault(&c.TaskLogJournald, "off")
	if c.TaskLogJournald != "on" && c.TaskLogJournald != "off" {
		return c, fmt.Errorf("--task-log-journald %q: expected on or off", c.TaskLogJournald)
	}
	setDefault(&c.HostFirewall, "auto")
	if c.HostFirewall != "auto" && c.HostFirewall != FirewallOff {
		return c, fmt.Errorf("--host-firewall %q: expected auto or off", c.HostFirewall)
	}
	if err := containerd.CheckSnapshotter(c.Snapshotter); err != nil {
		return c, fmt.Errorf("--snapshotter %w", err)
	}
	setDefault(&c.OCIRuntime, containerd.Runc)
	if err := containerd.CheckOCIRuntime(c.OCIRuntime); err != nil {
		return c, fmt.Errorf("--oci-runtime %w", err)
	}
	for _, mirror := range c.RegistryMirrors {
		if _, _, err := registry.ParseMirror(mirror); err != nil {
			return c, fmt.Errorf("--registry-mirror: %w", err)
		}
	}
	setDefault(&c.DockerAPI, "on")
	if c.DockerAPI != "on" && c.DockerAPI != dockerOff {
		return c, fmt.Errorf("--docker-api %q: expected on or off", c.DockerAPI)
	}
	setDefault(&c.DockerSocket, "auto")
	switch {
	case c.DockerSocket == "auto" && c.RunDir == "/run/swarmnet":
		c.DockerSocket = docker.Socket
	case c.DockerSocket == "auto":
		c.DockerSocket = dockerOff
	case c.DockerSocket != dockerOff && !filepath.IsAbs(c.DockerSocket):
		return c, fmt.Errorf("--docker-socket %q: expected auto, off or an absolute path", c.DockerSocket)
	}
	if level := c.MaxFeatureLevel; level != 0 && (level < version.MinLevel || level > version.FeatureLevel) {
		return c, fmt.Errorf("--max-feature-level %d: this version works at the levels %d to %d: remove the setting",
			level, version.MinLevel, version.FeatureLevel)
	}
	if d := c.GossipProbeInterval; d != 0 && (d < gossipmember.DefaultProbeInterval || d > time.Minute) {
		return c, fmt.Errorf("--gossip-probe-interval %v: expected %v to 1m", d, gossipmember.DefaultProbeInterval)
	}
	if c.GossipPort == 0 {
		c.GossipPort = defaultGossipPort
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Hostname == "" {
		name, err := os.Hostname()
		if err != nil {
			return c, fmt.Errorf("cannot read the hostname (%w): give one with --hostname", err)
		}
		c.Hostname = name
	}
	if _, _, err := splitHostPort(c.ListenAddr, noDefaultPort); err != nil {
		return c, fmt.Errorf("--listen-addr: %w", err)
	}
	return c, nil
}

// addresses are the addresses of a node that is in a cluster.
type addresses struct {
	Listen    string // HOST:PORT to listen on
	Advertise string // HOST:PORT of the managers' API
	VTEP      netip.Addr
}

// resolveAddresses chooses the node's addresses: from the request, else from the configuration, else from the host.
func (c Config) resolveAddresses(listen, advertise string) (addresses, error) {
	if listen == "" {
		listen = c.ListenAddr
	}
	if advertise == "" {
		advertise = c.AdvertiseAddr
	}
	host, port, err := splitHostPort(listen, defaultPort)
	if err != nil {
		return addresses{}, fmt.Errorf("listen address: %w", err)
	}
	var adv netip.Addr
	advPort := port
	switch {
	case advertise != "":
		if adv, advPort, err = parseAdvertised(advertise, port); err != nil {
			return addresses{}, err
		}
	case host.IsValid() && !host.IsUnspecified():
		adv = host
	default:
		if adv, err = soleUplinkAddr(); err != nil {
			return addresses{}, err
		}
	}
	vtep := adv
	if c.DataPathAddr != "" {
		if vtep, err = parseDataPath(c.DataPathAddr); err != nil {
			return addresses{}, err
		}
	}
	return addresses{
		Listen:    formatListenAddr(host, port),
		Advertise: netip.AddrPortFrom(adv, advPort).String(),
		VTEP:      vtep,
	}, nil
}

// parseAdvertised parses an advertised address. It must be one that other nodes can reach.
func parseAdvertised(s string, defaultPort uint16) (netip.Addr, uint16, error) {
	s, err := replaceLinkName(s)
	if err != nil {
		return netip.Addr{}, 0, fmt.Errorf("advertise address: %w", err)
	}
	addr, port, err := splitHostPort(s, defaultPort)
	if err != nil {
		return addr, port, fmt.Errorf("advertise address: %w, and names no interface of this host", err)
	}
	if !addr.IsValid() || addr.IsUnspecified() {
		return addr, port, fmt.Errorf("advertise address %q: other nodes cannot reach the unspecified address, name one of this host's", s)
	}
	return addr, port, nil
}

func parseDataPath(s string) (netip.Addr, error) {
	host, err := replaceLinkName(s)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("--data-path-addr: %w", err)
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return addr, fmt.Errorf("--data-path-addr %q is not an IP address, and names no interface of this host", s)
	}
	return addr, nil
}

// formatListenAddr returns a listen address for package net. The zero Addr stands for every address of the host, of
// both families.
func formatListenAddr(host netip.Addr, port uint16) string {
	if !host.IsValid() {
		return net.JoinHostPort("", strconv.Itoa(int(port)))
	}
	return netip.AddrPortFrom(host, port).String()
}

// noDefaultPort makes splitHostPort return port 0 for an address without a port.
const noDefaultPort = 0

// splitHostPort parses ADDRESS, ADDRESS:PORT or :PORT. Without an address, it returns the zero Addr.
func splitHostPort(s string, defaultPort uint16) (netip.Addr, uint16, error) {
	if addr, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return addr, defaultPort, nil
	}
	host, portText, err := net.SplitHostPort(s)
	if err != nil {
		return netip.Addr{}, 0, fmt.Errorf("%q is not ADDRESS:PORT", s)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return netip.Addr{}, 0, fmt.Errorf("%q: the port must be a number from 1 to 65535", s)
	}
	if host == "" {
		return netip.Addr{}, uint16(port), nil
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return netip.Addr{}, 0, fmt.Errorf("%q: %q is not an IP address", s, host)
	}
	return addr.Unmap(), uint16(port), nil
}

// clusterSpecWithDefaults returns the settings of `cluster init` with defaults for the missing ones.
func clusterSpecWithDefaults(s model.ClusterSpec) model.ClusterSpec {
	d := model.DefaultClusterSpec()
	if len(s.AddrPools) > 0 {
		d.AddrPools = s.AddrPools
	}
	if s.DataPathPort != 0 {
		d.DataPathPort = s.DataPathPort
	}
	if s.CertExpiry != 0 {
		d.CertExpiry = s.CertExpiry
	}
	if s.HeartbeatPeriod != 0 {
		d.HeartbeatPeriod = s.HeartbeatPeriod
	}
	if s.DownAfter != 0 {
		d.DownAfter = s.DownAfter
	}
	if s.AddressRest != 0 {
		d.AddressRest = s.AddressRest
	}
	d.Encryption, d.MemoryBudget = s.Encryption, s.MemoryBudget
	if s.TaskHistory != 0 {
		d.TaskHistory = s.TaskHistory
	}
	return d
}
