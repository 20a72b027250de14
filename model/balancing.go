package model

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Affinity determines whether a client's connections go to one task.
type Affinity uint8

const (
	AffinityNone     Affinity = iota
	AffinityClientIP          // a hash of the client's address selects the task, on every node the same
)

// Balance determines the task of a new connection, if there is no affinity.
type Balance uint8

const (
	BalanceAuto             Balance = iota // each node's own method: at random, or by its IPVS scheduler
	BalanceLeastConnections                // the task to which a balancer has the fewest connections; it needs IPVS
)

const (
	// PreferLocal is the entry of ServiceSpec.Prefer for the tasks on the client's node.
	PreferLocal = "local"
	// MaxPreferences is the maximum number of entries in ServiceSpec.Prefer.
	MaxPreferences = 8
	// FeatureHashes is the entry of NodeDescription.Features that published ports need for affinity.
	FeatureHashes = "nftables hashes"

	preferLabel = "node.labels."
)

// These labels stand for Affinity, Prefer and Balance of a ServiceSpec in Docker's specs and in stack files.
const (
	LabelAffinity = "swarmnet.affinity"
	LabelPrefer   = "swarmnet.prefer"
	LabelBalance  = "swarmnet.balance"
)

// ParsePrefer parses the entries of ServiceSpec.Prefer, separated by commas. "none" is the empty list.
func ParsePrefer(text string) ([]string, error) {
	if strings.TrimSpace(text) == "none" {
		return nil, nil
	}
	list := strings.Split(text, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return list, validatePrefer(list)
}

func validatePrefer(list []string) error {
	if len(list) > MaxPreferences {
		return fmt.Errorf("%d preferences are too many: at most %d are possible", len(list), MaxPreferences)
	}
	odd := func(r rune) bool { return r <= ' ' || r == ',' || r == '=' }
	for i, p := range list {
		key, isLabel := strings.CutPrefix(p, preferLabel)
		switch {
		case p != PreferLocal && (!isLabel || key == "" || strings.ContainsFunc(key, odd)):
			return fmt.Errorf("%q is not a preference: expected local or node.labels.KEY", p)
		case slices.Contains(list[:i], p):
			return fmt.Errorf("preference %s is named twice", p)
		}
	}
	return nil
}

// HasBalancing reports whether the service has an affinity, a preference or a method of balancing.
func (s ServiceSpec) HasBalancing() bool {
	return s.Affinity != AffinityNone || len(s.Prefer) > 0 || s.Balance != BalanceAuto
}

// Distance returns the index of the first entry of Prefer that the tasks of node to meet for the clients of node from.
// If they meet none, it returns the number of entries. No task meets a label that from lacks.
func (s ServiceSpec) Distance(from, to Node) int {
	for i, p := range s.Prefer {
		key, isLabel := strings.CutPrefix(p, preferLabel)
		own, has := from.Spec.Labels[key]
		other, hasToo := to.Spec.Labels[key]
		if isLabel && has && hasToo && own == other || !isLabel && from.ID == to.ID {
			return i
		}
	}
	return len(s.Prefer)
}

// CannotBalance returns the reason why a node does not balance the service as the spec says, or an empty string. For
// least connections, only the ports on the mesh count if there are any, because IPVS rarely has the virtual addresses.
func (s ServiceSpec) CannotBalance(d NodeDescription) string {
	if !s.HasBalancing() {
		return ""
	}
	mesh := slices.ContainsFunc(s.Ports, func(p PortSpec) bool { return p.Mode == PublishIngress })
	least := s.Balance == BalanceLeastConnections
	switch {
	case d.FeatureLevel < BalancingLevel:
		return "the node's swarmnet is too old for --affinity, --prefer and --balance: upgrade it"
	case least && strings.HasPrefix(d.Balancer, "nft"):
		return "least connections need IPVS, and the node balances by nftables"
	case least && !d.LeastForPorts:
		return "least connections need the module ip_vs_lc, which the node's kernel lacks"
	case least && !mesh && !d.LeastForVIPs:
		return "least connections need IPVS, which balances virtual IPs only with `daemon --balancer ipvs`"
	case s.Affinity != AffinityNone && mesh && len(d.Features) > 0 && !slices.Contains(d.Features, FeatureHashes):
		return "affinity needs the module nft_hash, which the node's kernel lacks"
	}
	return ""
}

func (s ServiceSpec) validateBalancing() error {
	switch {
	case !s.HasBalancing():
		return nil
	case s.Affinity > AffinityClientIP:
		return fmt.Errorf("affinity %s does not exist: none and client-ip do", s.Affinity)
	case s.Balance > BalanceLeastConnections:
		return fmt.Errorf("balancing by %s does not exist: auto and least-connections do", s.Balance)
	case s.EndpointMode == EndpointDNSRR:
		return errors.New("with endpoint mode dnsrr, clients choose the task: " +
			"--affinity, --prefer and --balance need endpoint mode vip")
	case OnHost(s.Networks):
		return errors.New("nothing balances a service on network host: it takes no --affinity, --prefer or --balance")
	case s.Affinity != AffinityNone && s.Balance != BalanceAuto:
		return errors.New("affinity client-ip and least-connections are mutually exclusive: each chooses " +
			"the task alone")
	}
	if p, q, shared := s.sharedTarget(); shared && s.Balance == BalanceLeastConnections {
		return fmt.Errorf("least connections are not possible with ports %s and %s: "+
			"IPVS cannot balance ports that share a target", p, q)
	}
	return validatePrefer(s.Prefer)
}

// sharedTarget returns two published ports that lead to the same port of the tasks.
func (s ServiceSpec) sharedTarget() (p, q PortSpec, ok bool) {
	byTarget := map[PortSpec]PortSpec{}
	for _, q := range s.UniquePorts() {
		target := PortSpec{Protocol: q.Protocol, Target: q.Target}
		if p, ok := byTarget[target]; ok {
			return p, q, true
		}
		byTarget[target] = q
	}
	return p, q, false
}

const (
	// LabelDrainDelay stands for ServiceSpec.DrainDelay in Docker's specs and in stack files.
	LabelDrainDelay = "swarmnet.drain-delay"
	// TraefikDrainDelay is the default for a service behind Traefik, which reads the tasks every 15 s.
	TraefikDrainDelay = 20 * time.Second
	// caddyDrainDelay is the default behind caddy-docker-proxy, which reads them every 30 s.
	caddyDrainDelay = 35 * time.Second
	// NoDrainDelay is the DrainDelay that turns the default off.
	NoDrainDelay = time.Nanosecond
	// MaxDrainDelay is the longest DrainDelay.
	MaxDrainDelay = 24 * time.Hour
)

// DefaultDrainDelay returns the delay for a DrainDelay of 0. There is one if the labels tell Traefik or Caddy to use
// the addresses of the tasks. A job has none. Nor has a service with a port in host mode, as a proxy itself often has:
// that port would be closed for the whole delay.
func (s ServiceSpec) DefaultDrainDelay() time.Duration {
	if s.Mode.IsJob() || slices.ContainsFunc(s.Ports, func(p PortSpec) bool { return p.Mode == PublishHost }) {
		return 0
	}
	for key := range s.Labels {
		site, _, _ := strings.Cut(key, ".")
		if site == "caddy" || strings.TrimRight(site, "0123456789") == "caddy_" {
			return caddyDrainDelay
		}
	}
	return traefikDelay(s.Labels)
}

func traefikDelay(labels map[string]string) (delay time.Duration) {
	for key, value := range labels {
		const prefix = "traefik."
		if len(key) < len(prefix) || !strings.EqualFold(key[:len(prefix)], prefix) {
			continue
		}
		on, err := strconv.ParseBool(value)
		switch strings.ToLower(key[len(prefix):]) {
		case "enable":
			if err == nil && !on {
				return 0
			}
		case "swarm.lbswarm", "docker.lbswarm":
			if on {
				return 0
			}
		}
		delay = TraefikDrainDelay
	}
	return delay
}
