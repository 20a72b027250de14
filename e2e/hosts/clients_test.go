package hosts

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// floatingIP is the address to which all clients connect.
const floatingIP = "192.0.2.100"

// browser is a client on the machines' LAN.
type browser struct {
	http.Client
	ctx context.Context // ends with the test
}

// newBrowser returns a client that keeps only its connections with TLS. A server may close an idle connection just as a
// request arrives, and nobody could repeat a write then.
func newBrowser(n *nspawn) *browser {
	// With a small window, a slow reader leaves the rest of a response in the server's kernel, like a slow line.
	dialer := net.Dialer{KeepAlive: -1, Timeout: time.Second}
	dialer.Control = func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 64<<10) // it only caps the value
		})
	}
	dial := func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		err = n.lan.Do(func() error {
			for { // instead of TCP's growing pauses, which would count as downtime
				conn, err = dialer.DialContext(ctx, network, addr)
				if !os.IsTimeout(err) || ctx.Err() != nil {
					return err
				}
			}
		})
		return conn, err
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	secure := &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := http.Client{Timeout: labtest.Patience(40 * time.Second), Transport: byScheme{transport, secure}}
	return &browser{client, n.t.Context()}
}

type byScheme struct{ plain, secure http.RoundTripper }

func (s byScheme) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme == "https" {
		return s.secure.RoundTrip(req)
	}
	return s.plain.RoundTrip(req)
}

// open returns when a response begins.
func (b *browser) open(method, url string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(b.ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return b.Do(req)
}

// send returns the body of a successful response.
func (b *browser) send(method, url string, body []byte) (string, error) {
	resp, err := b.open(method, url, body)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = statusError(resp.Status + ": " + strings.Join(strings.Fields(string(answer)), " "))
	}
	return string(answer), err
}

// request is one use of an application, as its client has seen it.
type request struct {
	use          string
	began, ended time.Time
	err          error
}

func (r request) String() string {
	const format = "15:04:05.000"
	return fmt.Sprintf("%s from %s to %s: %v", r.use, r.began.Format(format), r.ended.Format(format), r.err)
}

// broken reports whether the request has lost its connection, and its client has been told so.
func (r request) broken() bool {
	return errors.Is(r.err, syscall.ECONNRESET) || errors.Is(r.err, io.EOF) || errors.Is(r.err, syscall.EPIPE)
}

// hung reports whether the client has waited in vain on an open connection.
func (r request) hung() bool { return errors.Is(r.err, context.DeadlineExceeded) }

// refused reports whether the request has failed as requests do while an application is down: promptly, and without
// a part of a response.
func (r request) refused() bool { return !r.hung() && !errors.Is(r.err, errCut) }

// excuse is a time in which some requests may fail.
type excuse struct {
	from, to time.Time
	covers   func(request) bool
}

// clients use one application all the time.
type clients struct {
	application
	browser *browser

	mu       sync.Mutex
	requests []request // that have not been judged, in the order of their ends
	writes   []string  // all that the application has acknowledged
	excuses  []excuse
}

// startClients returns when the application has answered each use once.
func startClients(t *testing.T, n *nspawn, app application) *clients {
	c := &clients{application: app, browser: newBrowser(n)}
	if app.prepare != nil {
		labtest.Eventually(t, "the first use of "+app.name, func() error { return app.prepare(c.browser) })
	}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i, u := range app.uses {
		wg.Go(func() {
			for serial := 0; wake.Sleep(t.Context(), u.pause); serial++ {
				if !c.try(u, fmt.Sprintf("write-%d-%d", i, serial)) {
					wake.Sleep(t.Context(), 100*time.Millisecond)
				}
			}
		})
	}
	return c
}

func (c *clients) try(u use, serial string) (succeeded bool) {
	began := time.Now()
	written, err := u.do(c.browser, serial)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, request{u.name, began, time.Now(), err})
	if err == nil && written != "" {
		c.writes = append(c.writes, written)
	}
	return err == nil
}

// awaitSuccess waits until the latest request of each use has succeeded, and began after a time. So no request from
// before that time is still open.
func (c *clients) awaitSuccess(t *testing.T, since time.Time) {
	t.Helper()
	labtest.Eventually(t, c.name+" to answer", func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		latest := map[string]request{}
		for _, r := range c.requests {
			latest[r.use] = r
		}
		for _, u := range c.uses {
			if r := latest[u.name]; r.err != nil || !r.began.After(since) {
				return fmt.Errorf("the latest of %q: %v", u.name, r)
			}
		}
		return nil
	})
}

// allow excuses some of the requests that were open at any moment between two times.
func (c *clients) allow(from, to time.Time, covers func(request) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.excuses = append(c.excuses, excuse{from, to, covers})
}

// downtime returns the longest time without a successful request of the first use, since a time.
func (c *clients) downtime(since time.Time) (longest span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.requests {
		if r.use == c.uses[0].name && r.err == nil && r.ended.After(since) {
			if gap := (span{since, r.ended}); gap.length() > longest.length() {
				longest = gap
			}
			since = r.ended
		}
	}
	return longest
}

// judge fails the test for each request since the last call that has failed without an excuse.
func (c *clients) judge(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var faults []string
	failed := 0
	for _, r := range c.requests {
		if r.err == nil {
			continue
		}
		failed++
		excuses := func(e excuse) bool { return r.ended.After(e.from) && r.began.Before(e.to) && e.covers(r) }
		if !slices.ContainsFunc(c.excuses, excuses) {
			faults = append(faults, r.String())
		}
	}
	if len(faults) > 0 {
		t.Errorf("%s: %d of %d requests have failed without need:\n%s", c.name, len(faults), len(c.requests),
			strings.Join(faults[:min(len(faults), 10)], "\n"))
	} else if failed > 0 {
		t.Logf("%s: %d of %d requests have failed while they had to", c.name, failed, len(c.requests))
	}
	c.requests = nil
}

// acknowledged returns all writes so far.
func (c *clients) acknowledged() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.writes)
}
