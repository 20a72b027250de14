package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func TestWhoMayRequestWhat(t *testing.T) {
	admit := func(r *http.Request, _ string) (context.Context, context.CancelFunc, error) {
		if r.RemoteAddr == "expired" {
			return nil, nil, errors.New("the certificate has expired")
		}
		return r.Context(), func() {}, nil
	}
	handler := newHandler(Config{Secret: "s", Admit: admit, HasName: func(host string) bool { return host == "n1" }})
	otherSite := func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }
	expired := func(r *http.Request) { r.RemoteAddr = "expired" }
	for _, c := range []struct {
		method, url string
		change      func(*http.Request)
		want        int
	}{
		{"GET", "127.0.0.1:9748/s/", nil, 200},
		{"GET", "[::1]:80/s/main.js", nil, 200},
		{"GET", "LOCALHOST:1234/s/", nil, 200},
		{"GET", "n1/s/", nil, 200},
		{"GET", "n1/s/", expired, 403},
		{"GET", "localhost.example/s/", nil, 421},
		{"GET", "127.0.0.1.example/s/v1/stream", nil, 421},
		{"GET", "localhost/", nil, 403},
		{"GET", "localhost/ss/", nil, 403},
		{"GET", "localhost/v1/stream", nil, 403},
		{"GET", "localhost/s/v1/trace", nil, 404},
		{"POST", "localhost/s/v1/trace", otherSite, 403},
		{"POST", "localhost/s/v1/trace?to=web:0", nil, 400},
		{"GET", "n1/s/v1/volumes", expired, 403},
		{"POST", "n1/s/v1/sizes", expired, 403},
		{"POST", "localhost/s/v1/sizes", otherSite, 403},
		{"DELETE", "localhost/s/", nil, 405},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, "http://"+c.url, nil)
		if c.change != nil {
			c.change(r)
		}
		handler.ServeHTTP(w, r)
		csp := w.Header().Get("Content-Security-Policy")
		if w.Code != c.want || !strings.Contains(csp, "default-src 'none'") || strings.Contains(csp, "unsafe") {
			t.Errorf("%s %s: status %d, want %d; policy %q", c.method, c.url, w.Code, c.want, csp)
		}
	}
}

func TestOnlyChangesAreSent(t *testing.T) {
	old, now := tables{}, tables{}
	old.put("task", "same", 1)
	now.put("task", "same", 1)
	old.put("task", "changed", 1)
	now.put("task", "changed", 2)
	old.put("node", "gone", 1)
	if got, err := json.Marshal(now.since(old)); string(got) != `{"node":{"gone":null},"task":{"changed":2}}` {
		t.Errorf("%s, %v", got, err)
	}
}

func TestFeedEndsWithItsLastReader(t *testing.T) {
	defer goleak.VerifyNone(t)
	conn, err := grpc.NewClient("unix://"+filepath.Join(t.TempDir(), "none"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s := &streams{api: newAPI(conn)}
	f := s.join()
	defer s.leave()
	if s.join() != f {
		t.Error("two readers have two feeds")
	}
	s.leave()
	if now, changed := f.latest(); now == nil {
		<-changed
	}
	if now, _ := f.latest(); !strings.Contains(string(now["feed"]["self"]), errSilent.Error()) {
		t.Errorf("the page does not get the error: %s", now)
	}
}

func TestFindingsMarkTheirObjects(t *testing.T) {
	fs := findings{list: []finding{
		{About: "node", Object: "a"}, {About: "service", Object: "a"},
		{About: "service", Object: "b", Wrong: true}, {About: "service", Object: "b"},
	}}
	fine, starting := health{level: good, state: "fine"}, health{level: busy, state: "starting", ifFaulty: "down"}
	for _, c := range []struct {
		kind, id string
		plain    health
		want     string
	}{
		{"node", "a", fine, "good fine"},
		{"node", "b", fine, "good fine"},
		{"service", "a", fine, "warning warning"},
		{"service", "b", fine, "failed faulty"},
		{"service", "a", starting, "warning starting"},
		{"service", "b", starting, "failed down"},
		{"service", "c", starting, "busy starting"},
	} {
		if h := fs.judge(c.kind, c.id, c.plain); h.level.String()+" "+h.state != c.want {
			t.Errorf("%+v: %+v", c, h)
		}
	}
}
