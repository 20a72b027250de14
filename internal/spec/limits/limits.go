// Package limits checks the sizes of the specs in requests. It is no part of their validation, because stored specs may
// be larger, and managers of all versions must apply a command alike. docs/reference/limits.md lists all limits.
package limits

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	maxLabels       = 1024
	maxLabelBytes   = 128 << 10
	maxNetworks     = 128
	maxAliases      = 256
	maxServicePorts = 10_240
	maxSandboxPorts = 20_480
	maxOptionBytes  = 64 << 10
	maxSubnets      = 64
	maxAuxAddrs     = 4096
	maxPools        = 256
	maxHosts        = 4096
	maxCommandBytes = 2 << 20 // the usual ARG_MAX

	// Each object of a list is compared with all labels and subnets of a selector.
	maxSelectedLabels  = 1024
	maxSelectedSubnets = 4096

	maxConstraintBytes = 1 << 10 // of a floating address: every change of a node's assignments has them
)

// Sizes are the limited quantities of a spec. Specs of one type have the same ones in the same order.
type Sizes []size

type size struct {
	what   string
	n, max int
}

// Check returns an error for the first quantity above its limit.
func (s Sizes) Check() error { return s.CheckUpdate(nil) }

// CheckUpdate is Check for a spec that replaces old. A quantity may stay above its limit if it does not grow.
func (s Sizes) CheckUpdate(old Sizes) error {
	for i, q := range s {
		if q.n > q.max && (old == nil || q.n > old[i].n) {
			return fmt.Errorf("%d %s are too many: at most %d are possible", q.n, q.what, q.max)
		}
	}
	return nil
}

func Cluster(s model.ClusterSpec) Sizes {
	return Sizes{{"address pools", len(s.AddrPools), maxPools}}
}

func Node(s model.NodeSpec) Sizes { return labels(s.Labels) }

func Floating(s model.FloatingSpec) Sizes {
	constraints := size{"bytes of constraints", len(strings.Join(s.Constraints, "")), maxConstraintBytes}
	return append(labels(s.Labels), constraints)
}

func Secret(s model.Secret) Sizes { return labels(s.Labels) }

func Network(s model.NetworkSpec) Sizes {
	aux := 0
	for _, c := range s.IPAM {
		aux += len(c.Aux)
	}
	return append(labels(s.Labels), size{"bytes of options", bytesOf(s.Options), maxOptionBytes},
		size{"subnets", len(s.IPAM), maxSubnets}, size{"auxiliary addresses", aux, maxAuxAddrs})
}

func Service(s model.ServiceSpec) Sizes {
	return slices.Concat(ServicePorts(len(s.Ports)), labels(s.Labels), task(s.Task), Attachments(s.Networks...))
}

func Sandbox(s model.SandboxSpec) Sizes {
	return slices.Concat(SandboxPorts(len(s.Ports)), task(s.Task), Attachments(s.Networks...))
}

// ServicePorts and SandboxPorts are for parsers, which stop before they have written out all ranges.
func ServicePorts(n int) Sizes { return Sizes{{"published ports", n, maxServicePorts}} }
func SandboxPorts(n int) Sizes { return Sizes{{"published ports", n, maxSandboxPorts}} }

// Attachments returns the sizes of the attachments of one service or sandbox.
func Attachments(all ...model.NetworkAttachment) Sizes {
	aliases := 0
	for _, a := range all {
		aliases = max(aliases, len(a.Aliases))
	}
	return Sizes{{"networks", len(all), maxNetworks}, {"aliases on one network", aliases, maxAliases}}
}

func task(t model.TaskSpec) Sizes {
	bytes := 0
	for _, s := range slices.Concat(t.Command, t.Env) {
		bytes += len(s) + 1
	}
	var paths []string
	for _, m := range t.Mounts {
		paths = append(paths, m.Source, m.Target)
	}
	for _, r := range t.Secrets {
		paths = append(paths, r.Target)
	}
	return append(labels(t.Labels), size{"extra hosts", len(t.Hosts), maxHosts},
		size{"bytes of command and environment", bytes, maxCommandBytes}, longestPath(paths))
}

// Selector returns the sizes of the any_of of a list. Its other values are looked up in constant time.
func Selector(m *pb.Selector) Sizes {
	return Sizes{
		{"labels", len(m.GetLabels()), maxSelectedLabels}, {"subnets", len(m.GetSubnets()), maxSelectedSubnets},
		longestPath(m.GetMountSources()),
	}
}

func longestPath(paths []string) size {
	longest := 0
	for _, p := range paths {
		longest = max(longest, len(p))
	}
	return size{"bytes in the path of a mount", longest, PathBytes}
}

func labels(m map[string]string) Sizes {
	return Sizes{{"labels", len(m), maxLabels}, {"bytes of labels", bytesOf(m), maxLabelBytes}}
}

func bytesOf(m map[string]string) (n int) {
	for k, v := range m {
		n += len(k) + len(v)
	}
	return n
}
