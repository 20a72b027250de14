package registry

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestMirrorWithAPath(t *testing.T) {
	r, m, _ := registryWithImage(t)
	_, s, ref := registryWithImage(t)
	m.Config.Handler, s.Config.Handler = http.StripPrefix("/hub/v2/app", r), http.NotFoundHandler()
	m.Start()
	s.Start()
	for _, path := range []string{"/hub", "/hub/v2/"} {
		resolves(t, Client{Mirrors: []string{ref.Registry + "=" + m.URL + path}}, ref, "")
	}
}

func TestInsecureSubnet(t *testing.T) {
	_, s, ref := registryWithImage(t)
	s.StartTLS()
	resolves(t, Client{Insecure: []string{"192.0.2.0/24"}}, ref, "not trusted")
	resolves(t, Client{Insecure: []string{"127.0.0.0/8"}}, ref, "")
}

func TestSilentHostIsSkippedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, asked := new(hostWatch), 0
		for i, want := range []int{1, 1, 2} {
			err := w.within(t.Context(), "a", true, func(ctx context.Context) error {
				asked++
				<-ctx.Done()
				return ctx.Err()
			})
			if !errors.Is(err, errSilent) || asked != want {
				t.Errorf("call %d: %v after %d requests", i, err, asked)
			}
			time.Sleep(skipSilent * 2 / 3)
		}
	})
}

func TestSlowMirrorIsReportedAndComesLast(t *testing.T) {
	mirror, m, at := registryWithImage(t)
	_, s, ref := registryWithImage(t)
	m.Start()
	s.Start()
	var log bytes.Buffer
	r := Client{Mirrors: []string{ref.Registry + "=" + m.URL}}.Watched(slog.New(slog.NewTextHandler(&log, nil)))
	r.watch.silent.Store(at.Registry, nil)
	resolves(t, r, ref, "")
	if requests, _ := mirror.Seen(); len(requests) > 0 || !strings.Contains(log.String(), m.URL) {
		t.Errorf("the mirror got %d requests, and the log has %q", len(requests), &log)
	}
	s.Close()
	resolves(t, r, ref, "")
}
