package probe

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// Hold keeps count connections to a whoami server and sends a request over each, at once and then at every interval,
// until ctx ends. It writes each Reply as a line of JSON. A constant client port in the replies shows that a
// connection has survived. Nothing is sent between two requests.
func Hold(ctx context.Context, w io.Writer, url string, count int, every, timeout time.Duration) error {
	var (
		mu  sync.Mutex
		wg  sync.WaitGroup
		enc = json.NewEncoder(w)
	)
	defer wg.Wait()
	for range count {
		wg.Go(func() {
			held := &heldConn{timeout: timeout}
			defer held.close()
			c := &http.Client{Transport: held}
			tick := time.NewTicker(every)
			defer tick.Stop()
			for {
				r := Ask(context.WithoutCancel(ctx), c, url)
				mu.Lock()
				enc.Encode(r) //nolint:errcheck // the reader has closed the pipe
				mu.Unlock()
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
				}
			}
		})
	}
	return nil
}

// heldConn sends requests over one connection, and opens the next only after a request has failed. http.Transport would
// hide a broken connection by repeating the request, and it closes sound connections when the machine is busy.
type heldConn struct {
	timeout time.Duration
	conn    net.Conn
}

func (h *heldConn) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	defer func() {
		if err != nil {
			h.close()
		}
	}()
	if h.conn == nil {
		d := net.Dialer{Timeout: h.timeout, KeepAlive: -1}
		addr := net.JoinHostPort(req.URL.Hostname(), cmp.Or(req.URL.Port(), "80"))
		if h.conn, err = d.DialContext(req.Context(), "tcp", addr); err != nil {
			return nil, err
		}
	}
	if err := h.conn.SetDeadline(time.Now().Add(h.timeout)); err != nil {
		return nil, err
	}
	if err := req.Write(h.conn); err != nil {
		return nil, err
	}
	if resp, err = http.ReadResponse(bufio.NewReader(h.conn), req); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

func (h *heldConn) close() {
	if h.conn != nil {
		h.conn.Close()
		h.conn = nil
	}
}
