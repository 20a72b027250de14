package privateports

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// Warning says that ports are less private than their spec suggests.
type Warning struct {
	Found string
	// Fix is the advice for the command line, and FileFix that for a Compose file.
	Fix, FileFix string
}

func (w Warning) String() string { return w.Found + ": " + w.Fix }

// IsRestricted reports whether a port is meant for only some clients. It is if it is private, or in host mode on one
// address.
func IsRestricted(p model.PortSpec) bool { return p.HostRange().IsValid() && !p.Floats() }

// Describe returns some ports without their addresses, such as "port 8080:80/tcp".
func Describe(ports []model.PortSpec) string {
	ranges := unique(ordered.Map(portranges.Fold(ports), portranges.Range.String))
	if isOnePort := len(ranges) == 1 && !strings.Contains(ranges[0], "-"); isOnePort {
		return "port " + ranges[0]
	}
	return "ports " + few(ranges)
}

// addresses returns where some ports are published.
func addresses(ports []model.PortSpec) string {
	var texts []string
	for _, p := range ports {
		if !p.HostRange().IsValid() {
			return "all addresses"
		}
		texts = append(texts, p.HostText())
	}
	return few(unique(texts))
}

func few(texts []string) string {
	const most = 5
	if len(texts) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(texts[:most], ", "), len(texts)-most)
	}
	return strings.Join(texts, ", ")
}

// unique returns a list without its repetitions, in the same order.
func unique[T comparable](list []T) (out []T) {
	seen := map[T]bool{}
	for _, v := range list {
		if !seen[v] {
			seen[v] = true
			out = append(out, v)
		}
	}
	return out
}

// update returns advice to run `service update`.
func update(s model.ServiceSpec, flags []string) string {
	return fmt.Sprintf("run `swarmnet service update %s %s`", strings.Join(flags, " "), s.Name)
}
