package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

var (
	errNotFound = errors.New("the engine has no such object")
	// errNoEngine is the answer of programs that only speak the engine's API. A link may lead to their socket.
	errNoEngine = errors.New("swarmnet or Podman answers at this socket")
)

// api is a client of the engine's API. Its paths have no version, because no version is served by all engines.
type api struct{ *http.Client }

func newAPI(socket string) api {
	return api{&http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}}
}

// open sends a request and returns the body of a successful response. in may be nil.
func (a api) open(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, &body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.Do(req)
	if err != nil {
		return nil, err
	}
	if server := resp.Header.Get("Server"); server == "swarmnet" || strings.HasPrefix(server, "Libpod/") {
		resp.Body.Close()
		return nil, errNoEngine
	}
	if resp.StatusCode < http.StatusBadRequest {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	failure := struct{ Message string }{resp.Status}
	_ = json.NewDecoder(resp.Body).Decode(&failure) // without a message, the status stays
	if resp.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%w: %s", errNotFound, failure.Message)
	}
	return nil, errors.New(failure.Message)
}

// call sends a request and decodes the response into out, which may be nil.
func (a api) call(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	body, err := a.open(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer body.Close()
	if out == nil {
		return nil
	}
	return json.NewDecoder(body).Decode(out)
}
