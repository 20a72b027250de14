// Package store stores a node's own networks and sandboxes, a local.State, with one file for each object. It also
// notifies watchers of changes.
package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// Store has the current state and its files. It is safe for concurrent use.
type Store struct {
	disk disk
	log  *slog.Logger

	mu       sync.Mutex
	state    local.State
	doubt    map[key]bool  // objects whose file may differ from state
	changed  chan struct{} // closed at the next change
	watchers map[chan<- struct{}]bool
	history  history
}

// key identifies an object on disk.
type key struct{ folder, id string }

// Open reads the state in dir, which is created if it is missing, and adds the predefined networks. An unreadable
// file is renamed, so that one damaged object does not affect the others.
func Open(dir string, env local.Env, log *slog.Logger) (*Store, error) {
	return open(files{dir}, env, log)
}

// Folders on disk.
const (
	networks  = "networks"
	sandboxes = "sandboxes"
)

func open(d disk, env local.Env, log *slog.Logger) (*Store, error) {
	s := &Store{disk: d, log: log, doubt: map[key]bool{}, changed: make(chan struct{}), watchers: map[chan<- struct{}]bool{}}
	s.state = local.State{Networks: map[model.NetworkID]local.Network{}, Sandboxes: map[model.TaskID]local.Sandbox{}}
	if err := errors.Join(load(s, networks, s.state.Networks), load(s, sandboxes, s.state.Sandboxes)); err != nil {
		return nil, fmt.Errorf("the node's own networks and containers: %w", err)
	}
	_, err := s.Step(func(st local.State) (local.State, error) { return st.Predefine(env), nil })
	return s, err
}

func load[K ~string, V any](s *Store, folder string, into map[K]V) error {
	all, err := s.disk.load(folder)
	if err != nil {
		return err
	}
	for id, versions := range all {
		var damage error
		for _, b := range versions {
			var v V
			err := json.Unmarshal(b, &v)
			if err == nil {
				into[K(id)] = v
				break
			}
			damage = errors.Join(damage, err)
		}
		if _, ok := into[K(id)]; ok {
			continue
		}
		path, err := s.disk.setAside(folder, id)
		if err != nil {
			return err
		}
		s.log.Error("a file of the node's own objects is damaged and set aside", "file", path, "err", damage)
	}
	return nil
}

// Read returns the current state.
func (s *Store) Read() local.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Step applies an operation f to the state. The new state is on disk when Step returns. After an error, nothing has
// changed. A full disk is no error, because the node must go on: a later step then writes the state.
func (s *Store) Step(f func(local.State) (local.State, error)) (local.State, error) {
	return s.step("", f, true)
}

// StepFrom is Step for the request of a user, and fails on a full disk. from describes that user in the events.
func (s *Store) StepFrom(from string, f func(local.State) (local.State, error)) (local.State, error) {
	return s.step(from, f, false)
}

func (s *Store) step(from string, f func(local.State) (local.State, error), mayDefer bool) (local.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := f(s.state)
	if err != nil {
		return s.state, err
	}
	wasSaved := len(s.doubt) == 0
	changed, err := s.write(next)
	if mayDefer && atomicfile.DiskFull(err) {
		if wasSaved {
			s.log.Warn("changes are kept in memory until the disk has space", "err", err)
		}
	} else if err != nil {
		if _, undo := s.write(s.state); undo != nil { // every later step tries again
			s.log.Error("cannot undo a change on the disk that failed in part", "err", undo)
		}
		return s.state, err
	}
	s.history.add(local.Events(s.state, next), time.Now(), from)
	s.state = next.ClearTouched()
	if !changed {
		return next, nil
	}
	close(s.changed)
	s.changed = make(chan struct{})
	for ch := range s.watchers {
		wake.Up(ch)
	}
	return next, nil
}

// lastingSandbox reports whether a change must survive a power failure. b is nil if the sandbox was removed. Changes
// on request must survive. The status of a process need not, because the next daemon observes it, and neither does
// the completion of a removal.
func lastingSandbox(a local.Sandbox, b *local.Sandbox) bool {
	return b != nil && (a.Wanted != b.Wanted || a.Removing != b.Removing || !a.Meta.UpdatedAt.Equal(b.Meta.UpdatedAt) ||
		!reflect.DeepEqual(a.Spec, b.Spec) || !reflect.DeepEqual(a.Endpoints, b.Endpoints))
}

// lastingNetwork is like lastingSandbox. A change of only the freed addresses need not survive.
func lastingNetwork(a local.Network, b *local.Network) bool {
	return b == nil || !reflect.DeepEqual(a.Network, b.Network)
}

// write writes the differences between next and the current state to disk, and objects whose file may be outdated.
func (s *Store) write(next local.State) (changed bool, err error) {
	nets, boxes := next.Touched()
	n, err := save(s, nil, networks, nets, s.state.Networks, next.Networks, lastingNetwork)
	b, err := save(s, err, sandboxes, boxes, s.state.Sandboxes, next.Sandboxes, lastingSandbox)
	if err != nil {
		return n || b, fmt.Errorf("the node's own networks and containers cannot be kept on the disk: %w", err)
	}
	clear(s.doubt)
	return n || b, nil
}

// save writes the changed objects with the given ids, and those whose file may be outdated. It reports whether any
// object has changed. After an error, also the earlier one in err, it only marks the files as outdated.
func save[K ~string, V any](s *Store, err error, folder string, ids []K, was, is map[K]V,
	lasting func(a V, b *V) bool) (changed bool, _ error) {
	for k := range s.doubt {
		if k.folder == folder {
			ids = append(ids, K(k.id))
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		k := key{folder, string(id)}
		old, had := was[id]
		v, there := is[id]
		same := there == had && reflect.DeepEqual(old, v)
		if same && !s.doubt[k] {
			continue
		}
		changed = changed || !same
		sync := s.doubt[k] || !had || there && lasting(old, &v) || !there && lasting(old, nil)
		s.doubt[k] = true // until the whole step has been written
		switch {
		case err != nil:
		case there:
			var b []byte
			if b, err = json.MarshalIndent(v, "", "  "); err == nil {
				err = s.disk.replace(folder, string(id), b, sync)
			}
		default:
			err = s.disk.remove(folder, string(id), sync)
		}
	}
	return changed, err
}

// Watch sends to ch after changes, until stop is called. Several changes may give one value.
func (s *Store) Watch(ch chan<- struct{}) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchers[ch] = true
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watchers, ch)
	}
}

// Await returns the first state for which ok returns true, or the error of ctx.
func (s *Store) Await(ctx context.Context, ok func(local.State) bool) (local.State, error) {
	for {
		s.mu.Lock()
		state, changed := s.state, s.changed
		s.mu.Unlock()
		if ok(state) {
			return state, nil
		}
		select {
		case <-ctx.Done():
			return state, ctx.Err()
		case <-changed:
		}
	}
}
