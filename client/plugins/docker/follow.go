package docker

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"reflect"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// session is the connection to one run of the engine.
type session struct {
	Config
	api api
	ctx context.Context
	wg  sync.WaitGroup

	mu    sync.Mutex
	jobs  map[string]chan struct{} // by name; a value asks for another run
	stops map[string]stopRule      // by container
}

type event struct {
	Type, Action string
	Actor        struct {
		ID         string
		Attributes map[string]string
	}
}

// follow brings the engine and the node into agreement, and keeps them so until the engine's events end.
func follow(ctx context.Context, cfg Config) error {
	ctx, cancel := context.WithCancel(ctx)
	s := &session{
		Config: cfg, api: newAPI(cfg.Socket), ctx: ctx, jobs: map[string]chan struct{}{}, stops: map[string]stopRule{},
	}
	defer s.wg.Wait()
	defer cancel()
	const filters = `{"type":["container","network"],"event":["start","rename","kill","die","connect","destroy"]}`
	body, err := s.api.open(ctx, http.MethodGet, "/events?filters="+url.QueryEscape(filters), nil)
	if err != nil {
		return err
	}
	defer body.Close()
	s.Logger.Info("serving Docker's engine", "socket", cfg.Socket)
	s.wg.Go(s.followNetworks)
	s.do("reading the containers", s.catchUp)
	for events := json.NewDecoder(body); ; {
		var e event
		if err := events.Decode(&e); err != nil {
			return err
		}
		s.handle(e)
	}
}

func (s *session) handle(e event) {
	switch e.Type + " " + e.Action {
	case "container start", "container rename":
		s.describeLater(e.Actor.ID)
	case "network connect":
		if e.Actor.Attributes["type"] == driverName {
			s.describeLater(e.Actor.Attributes["container"])
		}
	case "container kill":
		s.signalled(e.Actor.ID, e.Actor.Attributes["signal"])
	case "container die", "container destroy":
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.stops, e.Actor.ID)
	case "network destroy":
		s.mirrorLater()
	}
}

// followNetworks mirrors the cluster's networks now and after each change.
func (s *session) followNetworks() {
	var last []any
	for {
		networks, known := s.Node.Networks()
		if now := []any{networks, known}; !reflect.DeepEqual(now, last) {
			last = now
			s.mirrorLater()
		}
		select {
		case <-s.ctx.Done():
			return
		case <-s.Changed:
		}
	}
}

// do runs a job in the background until it succeeds. If a job of this name is running, that one runs once more.
func (s *session) do(name string, job func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	again, running := s.jobs[name]
	if !running {
		again = make(chan struct{}, 1)
		s.jobs[name] = again
		s.wg.Go(func() { s.repeat(name, job, again) })
	}
	wake.Up(again)
}

func (s *session) repeat(name string, job func() error, again chan struct{}) {
	var retry <-chan time.Time
	for pause, logged := 250*time.Millisecond, ""; ; {
		select {
		case <-s.ctx.Done():
			return
		case <-again:
		case <-retry:
		}
		if err := job(); err != nil {
			if err.Error() != logged && s.ctx.Err() == nil {
				logged = err.Error()
				s.Logger.Warn("Docker: "+name+" fails, trying again", "err", err)
			}
			retry, pause = time.After(pause), min(2*pause, 30*time.Second)
		} else if s.finish(name) {
			return
		}
	}
}

// finish forgets a job, unless another run was requested.
func (s *session) finish(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.jobs[name]) > 0 {
		return false
	}
	delete(s.jobs, name)
	return true
}
