package docker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/signals"
	"github.com/swarmnet/swarmnet/model"
)

type networkSettings struct {
	Networks map[string]struct {
		EndpointID string
		Aliases    []string
	}
}

// inspection is the engine's description of a container.
type inspection struct {
	Name  string
	State struct {
		Running   bool
		Error     string
		StartedAt time.Time
	}
	Config struct {
		Hostname, StopSignal string
		Labels               map[string]string
	}
	HostConfig      struct{ RestartPolicy struct{ Name string } }
	NetworkSettings networkSettings
}

// inspect returns the zero value for a container that has been removed.
func (s *session) inspect(id string) (c inspection, err error) {
	if err = s.api.call(s.ctx, http.MethodGet, "/containers/"+id+"/json", nil, &c); errors.Is(err, errNotFound) {
		err = nil
	}
	return c, err
}

// catchUp handles the changes that happened while the daemon or the engine was away.
func (s *session) catchUp() (err error) {
	ours := s.Node.Endpoints() // before the list, so that it has every described endpoint that still exists
	var all []struct {
		ID, State       string
		NetworkSettings networkSettings
	}
	if err := s.api.call(s.ctx, http.MethodGet, "/containers/json?all=1", nil, &all); err != nil {
		return err
	}
	for _, c := range all {
		if c.State == "exited" {
			if found, failed := s.inspect(c.ID); failed != nil || found.missedRestart() {
				s.do("starting container "+model.ShortID(c.ID), func() error { return s.restart(c.ID) })
			}
			continue
		}
		for _, n := range c.NetworkSettings.Networks {
			if _, ok := ours[n.EndpointID]; ok {
				delete(ours, n.EndpointID)
				s.describeLater(c.ID)
			}
		}
	}
	for key, described := range ours {
		if described {
			err = errors.Join(err, s.Node.Release(s.ctx, key))
		}
	}
	return err
}

// missedRestart reports whether the engine could not apply a container's restart policy because of this driver. That
// happens at boot if the daemon or the managers are late. The engine does not try again.
func (c inspection) missedRestart() bool {
	ours := func(text string) bool { return strings.Contains(c.State.Error, text) }
	policy := c.HostConfig.RestartPolicy.Name
	return !c.State.Running && !c.State.StartedAt.IsZero() && (policy == "always" || policy == "unless-stopped") &&
		(ours("remote: "+driverName+": ") || ours(`plugin "`+driverName+`"`) || ours("plugins/"+driverName+".sock"))
}

func (s *session) restart(id string) error {
	if c, err := s.inspect(id); err != nil || !c.missedRestart() {
		return err
	}
	return s.api.call(s.ctx, http.MethodPost, "/containers/"+id+"/start", nil, nil)
}

func (s *session) describeLater(id string) {
	s.do("naming container "+model.ShortID(id), func() error { return s.describe(id) })
}

// describe tells the node about a container. The engine answers only after a start or a connection in progress.
func (s *session) describe(id string) error {
	found, err := s.inspect(id)
	if err != nil || !found.State.Running {
		return err
	}
	c, dropped := found.container(s.Node.Endpoints())
	if len(c.Aliases) == 0 {
		return nil
	}
	if len(dropped) > 0 {
		s.Logger.Warn("Docker: other nodes cannot resolve names that are not valid in DNS", "names", dropped)
	}
	s.mu.Lock()
	s.stops[id] = stopRule{signalNumber(found.Config.StopSignal), slices.Collect(maps.Keys(c.Aliases))}
	s.mu.Unlock()
	if err := s.Node.Describe(s.ctx, c); err != nil {
		return fmt.Errorf("%s: %w", found.Name, err)
	}
	return nil
}

// container converts an inspection. It drops the names that Docker allows and swarmnet does not.
func (c inspection) container(ours map[string]bool) (out Container, dropped []string) {
	invalid := func(name string) bool {
		if model.ValidateSandboxName(name) == nil {
			return false
		}
		dropped = append(dropped, name)
		return true
	}
	out = Container{Labels: c.Config.Labels, Aliases: map[string][]string{}}
	delete(out.Labels, "")
	if name := strings.TrimPrefix(c.Name, "/"); !invalid(name) {
		out.Name = name
	}
	if !invalid(c.Config.Hostname) {
		out.Hostname = model.FitHostname(c.Config.Hostname)
	}
	for _, n := range c.NetworkSettings.Networks {
		if _, ok := ours[n.EndpointID]; ok {
			out.Aliases[n.EndpointID] = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(n.Aliases))), invalid)
		}
	}
	return out, dropped
}

// stopRule has the signal that stops a container, as a decimal number, and the keys of its endpoints.
type stopRule struct {
	signal string
	keys   []string
}

func signalNumber(name string) string {
	sig, _ := signals.Parse(cmp.Or(name, "TERM")) // the engine has checked it
	return strconv.Itoa(int(sig))
}

// signalled drains a container that is being stopped. The driver hears of the stop only after the program's end.
func (s *session) signalled(id, signal string) {
	s.mu.Lock()
	rule := s.stops[id]
	s.mu.Unlock()
	if signal == rule.signal || signal == signalNumber("KILL") {
		for _, key := range rule.keys {
			s.wg.Go(func() { s.Node.Drain(s.ctx, key) })
		}
	}
}
