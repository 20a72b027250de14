package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

const (
	// heartbeat is the maximum time between two messages, so that the page notices a dead connection.
	heartbeat = 3 * time.Second
	// sendTimeout limits the time for which a browser may not read.
	sendTimeout = 30 * time.Second
)

// tables has the content of the page: objects as JSON, by their kind and id. Published tables are immutable.
type tables map[string]map[string]json.RawMessage

func (t tables) put(kind, id string, object any) {
	b, err := json.Marshal(object)
	if err != nil {
		panic(err) // the objects have only texts and finite numbers
	}
	if t[kind] == nil {
		t[kind] = map[string]json.RawMessage{}
	}
	t[kind][id] = b
}

// since returns the objects that differ from those in old. A removed one is null.
func (t tables) since(old tables) tables {
	out := tables{}
	for kind, objects := range t {
		for id, object := range objects {
			if !bytes.Equal(object, old[kind][id]) {
				out.put(kind, id, object)
			}
		}
	}
	for kind, objects := range old {
		for id := range objects {
			if t[kind][id] == nil {
				out.put(kind, id, nil)
			}
		}
	}
	return out
}

// streams sends the tables to browsers as server-sent events: first all, then the changes. The browsers share one feed,
// and a slow one skips states.
type streams struct {
	api     api
	refused func(error) // gets the error if the managers refuse the certificate

	mu      sync.Mutex
	readers int
	feed    *feed // nil without readers
	stop    context.CancelFunc
}

func (s *streams) join() *feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers++
	if s.readers == 1 {
		ctx, stop := context.WithCancel(context.Background())
		s.feed, s.stop = newFeed(s.api), stop
		go func(f *feed) {
			if err := f.run(ctx); err != nil {
				s.refused(err)
			}
		}(s.feed)
	}
	return s.feed
}

func (s *streams) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers--
	if s.readers == 0 {
		s.stop()
		s.feed = nil
	}
}

func (s *streams) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := s.join()
	defer s.leave()
	send := eventWriter(w, r)
	var sent tables
	for {
		now, changed := f.latest()
		if send(now.since(sent)) != nil {
			return
		}
		sent = now
		select {
		case <-r.Context().Done():
			return
		case <-changed:
		case <-time.After(heartbeat):
		}
	}
}

// eventWriter returns a function that sends one event at once, compressed if the client accepts that.
func eventWriter(w http.ResponseWriter, r *http.Request) func(tables) error {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	conn, body, flush := http.NewResponseController(w), io.Writer(w), func() error { return nil }
	if z := compress(w, r); z != nil {
		body, flush = z, z.Flush
	}
	return func(t tables) error {
		b, err := json.Marshal(t)
		if err != nil {
			return err
		}
		if err := conn.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(body, "data: %s\n\n", b); err != nil {
			return err
		}
		if err := flush(); err != nil {
			return err
		}
		return conn.Flush()
	}
}
