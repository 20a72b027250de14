package agent

import (
	"reflect"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/driver"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
)

// hostLinks are the fields of a node's description that macvlan networks need.
type hostLinks struct {
	links   []swarmnet.HostLink
	parents map[string]string
}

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
	links, parents = limits.Links(links, parents)
	return hostLinks{links, parents}, err
}

// linkWatch notices that the host's links differ from those in the node's description.
type linkWatch struct {
	mu   sync.Mutex
	told *hostLinks
	next time.Time // the earliest time of the next reading
}

// describe adds the links to a description.
func (w *linkWatch) describe(cfg *Config, d *swarmnet.NodeDescription) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, _ := readLinks(cfg) // after a failure, changed finds the difference
	w.told = &now
	d.Links = now.links
	d.Parents = now.parents
}

// some reports whether the last description had links.
func (w *linkWatch) some() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.told != nil && len(w.told.links) > 0
}

// changed reports that the links have changed since the last description. It has the pauses of the routes.
func (w *linkWatch) changed(cfg *Config) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	began := time.Now()
	if w.told == nil || began.Before(w.next) {
		return false
	}
	now, err := readLinks(cfg)
	w.next = began.Add(min(routeShare*time.Since(began), routePause))
	if err != nil || reflect.DeepEqual(now, *w.told) {
		return false
	}
	if !reflect.DeepEqual(now.links, w.told.links) { // a link may flap
		w.next = began.Add(routePause)
	}
	return true
}
