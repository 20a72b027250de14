package probe

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Load sends requests to the URLs in turn, at a constant rate, until ctx ends. If most is above 0, it pauses while that
// many are unanswered. It writes each Reply as a line of JSON, and returns when every request has ended.
func Load(ctx context.Context, w io.Writer, urls []string, rate float64, most int, timeout time.Duration) error {
	if rate <= 0 || len(urls) == 0 {
		return fmt.Errorf("expected a rate above 0 and a URL")
	}
	var (
		mu   sync.Mutex
		wg   sync.WaitGroup
		open atomic.Int64
		enc  = json.NewEncoder(w)
		c    = client(timeout, 0)
	)
	defer wg.Wait()
	tick := time.NewTicker(time.Duration(float64(time.Second) / rate))
	defer tick.Stop()
	for i := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if most > 0 && open.Load() >= int64(most) {
			continue
		}
		open.Add(1)
		url := urls[i%len(urls)]
		i++
		wg.Go(func() {
			defer open.Add(-1)
			r := Ask(context.WithoutCancel(ctx), c, url) // the last requests may finish
			mu.Lock()
			defer mu.Unlock()
			enc.Encode(r) //nolint:errcheck // the reader has closed the pipe
		})
	}
}

// SamePort opens connections to all URLs from the same local port. It sends a request over each, and a second one
// while all connections are open.
func SamePort(ctx context.Context, urls []string, port int, timeout time.Duration) []Reply {
	clients := make([]*http.Client, len(urls))
	for i := range urls {
		clients[i] = client(timeout, port)
		clients[i].Transport.(*http.Transport).DisableKeepAlives = false
		defer clients[i].CloseIdleConnections()
	}
	var out []Reply
	for range 3 {
		for i, u := range urls {
			out = append(out, Ask(ctx, clients[i], u))
		}
	}
	return out
}

// AskUDP sends one datagram to a whoami server from a local port. If localPort is 0, the kernel chooses it.
func AskUDP(ctx context.Context, addr string, localPort int, timeout time.Duration) Reply {
	r := Reply{At: time.Now(), URL: addr}
	err := func() error {
		d := net.Dialer{Timeout: timeout, LocalAddr: &net.UDPAddr{Port: localPort}}
		conn, err := d.DialContext(ctx, "udp", addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		if _, err := conn.Write([]byte("who are you?")); err != nil {
			return err
		}
		b := make([]byte, 2048)
		n, err := conn.Read(b)
		if err != nil {
			return err
		}
		return json.Unmarshal(b[:n], &r.Answer)
	}()
	if err != nil {
		r.Err = err.Error()
	}
	r.Took = time.Since(r.At)
	return r
}
