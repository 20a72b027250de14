// Package probe has measuring clients that run on a lab node or in a sandbox. The demo and the end-to-end tests call
// them through the hidden command `swarmnet probe`. Results are JSON.
package probe

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab/whoami"
)

// Reply is the outcome of one request.
type Reply struct {
	At     time.Time     `json:"at"`
	Took   time.Duration `json:"took"`
	URL    string        `json:"url"`
	Err    string        `json:"err,omitempty"`
	Answer whoami.Answer `json:"answer"`
}

// client returns a client that opens a new connection for each request. If localPort is not 0, the connections use
// it.
func client(timeout time.Duration, localPort int) *http.Client {
	d := &net.Dialer{Timeout: timeout}
	if localPort != 0 {
		d.LocalAddr = &net.TCPAddr{Port: localPort}
		d.Control = func(_, _ string, c syscall.RawConn) error { return c.Control(reuse) }
	}
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: d.DialContext, DisableKeepAlives: true}}
}

// reuse allows connections to several servers from the same local port.
func reuse(fd uintptr) {
	unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) //nolint:errcheck // the bind that follows reports the failure
	unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) //nolint:errcheck // the bind that follows reports the failure
}

// Ask sends a request to a whoami server.
func Ask(ctx context.Context, c *http.Client, url string) Reply {
	r := Reply{At: time.Now(), URL: url}
	err := func() error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/json", nil)
		if err != nil {
			return err
		}
		resp, err := c.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %s", resp.Status)
		}
		return json.NewDecoder(resp.Body).Decode(&r.Answer)
	}()
	if err != nil {
		r.Err = err.Error()
	}
	r.Took = time.Since(r.At)
	return r
}

// Repeat sends count requests to the URLs in turn, each over its own connection.
func Repeat(ctx context.Context, urls []string, count int, timeout time.Duration) []Reply {
	c := client(timeout, 0)
	out := make([]Reply, 0, count)
	for i := range count {
		out = append(out, Ask(ctx, c, urls[i%len(urls)]))
	}
	return out
}

// Clients sends a request to each URL from count addresses of this host, beginning with first.
func Clients(ctx context.Context, urls []string, first netip.Addr, count int, timeout time.Duration) (out []Reply) {
	for from := first; len(out) < count*len(urls); from = from.Next() {
		d := &net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}
		c := client(timeout, 0)
		c.Transport = &http.Transport{DialContext: d.DialContext, DisableKeepAlives: true}
		for _, url := range urls {
			out = append(out, Ask(ctx, c, url))
		}
	}
	return out
}

// Download is the result of fetching /bytes/N from a whoami server.
type Download struct {
	Octets int64         `json:"octets"`
	Took   time.Duration `json:"took"`
	Task   string        `json:"task"`
	Node   string        `json:"node"`
	Err    string        `json:"err,omitempty"`
}

// Fetch downloads /bytes/N from a whoami server and compares every octet. rate limits the octets per second; 0 means
// no limit.
func Fetch(ctx context.Context, url string, want, rate int64) (d Download) {
	start := time.Now()
	defer func() { d.Took = time.Since(start) }()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		d.Err = err.Error()
		return d
	}
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		d.Err = err.Error()
		return d
	}
	defer resp.Body.Close()
	d.Task, d.Node = resp.Header.Get("Swarmnet-Task"), resp.Header.Get("Swarmnet-Node")
	d.Octets, err = whoami.Check(&paced{r: resp.Body, rate: rate, start: start})
	switch {
	case err != nil:
		d.Err = err.Error()
	case d.Octets != want:
		d.Err = fmt.Sprintf("%d bytes came, %d were asked for", d.Octets, want)
	}
	return d
}

// paced limits the rate of a reader.
type paced struct {
	r     io.Reader
	rate  int64
	start time.Time
	n     int64
}

func (p *paced) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	p.n += int64(n)
	if p.rate > 0 {
		due := p.start.Add(time.Duration(float64(p.n) / float64(p.rate) * float64(time.Second)))
		time.Sleep(time.Until(due))
	}
	return n, err
}

// Lookup resolves a name with the sandbox's resolver configuration. network is ip, ip4 or ip6, and ip4 if it is
// empty.
func Lookup(ctx context.Context, network, name string) ([]netip.Addr, error) {
	if network == "" {
		network = "ip4"
	}
	return net.DefaultResolver.LookupNetIP(ctx, network, name)
}

// Get copies the body of a response to w. It returns an error if the status is not 200.
func Get(ctx context.Context, w io.Writer, url string, timeout time.Duration) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client(timeout, 0).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers with status %s", url, resp.Status)
	}
	_, err = io.Copy(w, resp.Body)
	return err
}
