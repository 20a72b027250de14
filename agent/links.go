package agent

import (
	"reflect"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// hostLinks are the fields of a node's description that macvlan networks need.
type hostLinks struct {
	links []model.HostLink
	// parents has the parent interface of each config-only network, by the network's name. A macvlan network of the
	// cluster refers to one by that name, so that each node can choose its own parent.
	parents map[string]string
}

// readLinks returns the current hostLinks. After an error, links may be missing.
func readLinks(cfg *Config) (hostLinks, error) {
	links, err := sandbox.HostLinks()
	parents := map[string]string{}
	if cfg.Local != nil {
		for _, n := range cfg.Local.Read().Networks {
			if n.Spec.ConfigOnly {
				parents[n.Spec.Name] = n.Spec.Options[driver.Parent]
			}
		}
	}
	links, parents = limits.Links(links, parents) // cuts both to the size that managers store
	return hostLinks{links, parents}, err
}

// linkWatch notices that the host's links differ from those in the node's description.
type linkWatch struct {
	mu       sync.Mutex
	reported *hostLinks
	nextRead time.Time // the earliest time of the next reading
}

// describe adds the links to a description.
func (w *linkWatch) describe(cfg *Config, d *model.NodeDescription) {
	w.mu.Lock()
	defer w.mu.Unlock()
	current, _ := readLinks(cfg) // after a failure, the next call of w.changed finds the missing links
	w.reported = &current
	d.Links = current.links
	d.Parents = current.parents
}

// changed reports whether the links have changed since the last description. It shares the limits of routes.go, because
// here, too, reads cost CPU time, and each report costs a new session.
func (w *linkWatch) changed(cfg *Config) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	began := time.Now()
	if w.reported == nil || began.Before(w.nextRead) {
		return false
	}
	current, err := readLinks(cfg)
	// Pause for a multiple of the time that the read took, up to a limit.
	w.nextRead = began.Add(min(routeReadPauseRatio*time.Since(began), routeReportPause))
	if err != nil || reflect.DeepEqual(current, *w.reported) {
		return false
	}
	// A link may flap, so its change is followed by the long pause. A change of the parents alone is not.
	if !reflect.DeepEqual(current.links, w.reported.links) {
		w.nextRead = began.Add(routeReportPause)
	}
	return true
}
