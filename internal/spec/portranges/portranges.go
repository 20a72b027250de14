// Package portranges joins adjacent published ports to ranges, for output. A spec has an entry for each port.
package portranges

import (
	"fmt"
	"strconv"

	"github.com/swarmnet/swarmnet/model"
)

// Range is a sequence of ports whose published and target numbers rise by one, and whose other settings are equal.
type Range struct{ First, Last model.PortSpec }

// Fold returns the ranges of some ports, in the order of their first ports. It ignores the ports' names.
func Fold(ports []model.PortSpec) (out []Range) {
	continuedBy := map[model.PortSpec]int{} // the index of a range, by the port that would be its next
	for _, p := range ports {
		key := p
		key.Name = ""
		i, continues := continuedBy[key]
		if continues {
			delete(continuedBy, key)
			out[i].Last = p
		} else {
			i = len(out)
			out = append(out, Range{p, p})
		}
		key.Published++
		key.Target++
		if hasNumber := p.Published != 0; hasNumber && key.Published != 0 {
			continuedBy[key] = i
		}
	}
	return out
}

// Published returns the published numbers, such as "8080" or "8080-8089".
func (r Range) Published() string { return span(r.First.Published, r.Last.Published) }

// Targets returns the target numbers, such as "80" or "80-89".
func (r Range) Targets() string { return span(r.First.Target, r.Last.Target) }

// String returns the range in the short form of --publish, such as "8080-8089:80-89/tcp". That has no address.
func (r Range) String() string {
	targets := r.Targets() + "/" + r.First.Protocol.String()
	if r.First.Published == 0 {
		return targets
	}
	return r.Published() + ":" + targets
}

func span(from, to uint16) string {
	if from == to {
		return strconv.Itoa(int(from))
	}
	return fmt.Sprintf("%d-%d", from, to)
}
