package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/swarmnet/swarmnet/model"
)

const (
	dialTimeout = 10 * time.Second
	// stallTimeout is the time after which a silent registry counts as gone.
	stallTimeout = 30 * time.Second
	// longestRetryAfter bounds the pause that a registry can ask for.
	longestRetryAfter = 6 * time.Hour
	// longestRetryPause bounds the pause before a retry while a user waits.
	longestRetryPause = 5 * time.Second
)

// retryPolicy gives up after 4 s, unless the registry asks for longer pauses.
var retryPolicy = &retry.GenericPolicy{
	Retryable: isWorthARetry, Backoff: retry.DefaultBackoff, MaxWait: longestRetryPause, MaxRetry: 4,
}

// isWorthARetry leaves out a timeout, which has taken long enough, and a registry that asks for a long pause.
func isWorthARetry(resp *http.Response, err error) (bool, error) {
	now := time.Now()
	wantsLongPause := resp != nil && retryAfter(resp.Header.Get("Retry-After"), now).After(now.Add(longestRetryPause))
	if wantsLongPause || os.IsTimeout(err) {
		return false, err
	}
	return retry.DefaultPredicate(resp, err)
}

// transport returns the way to a registry. An insecure one may have any certificate.
func transport(registry string, insecure, retries bool) (http.RoundTripper, error) {
	config, err := certificates(registry)
	if err != nil {
		return nil, err
	}
	config.InsecureSkipVerify = insecure
	var way http.RoundTripper = &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, IdleConnTimeout: 5 * time.Second,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{conn}, nil
		},
	}
	if retries {
		way = &retry.Transport{Base: way, Policy: func() retry.Policy { return retryPolicy }}
	}
	return patient{way}, nil
}

// certificates reads Docker's directories for a registry: NAME.crt is a CA, and NAME.cert with NAME.key is the client.
func certificates(registry string) (*tls.Config, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	config := &tls.Config{RootCAs: roots}
	for _, dir := range []string{"/etc/docker", dockerDir()} {
		dir = filepath.Join(dir, "certs.d", registry)
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			switch file := filepath.Join(dir, e.Name()); filepath.Ext(file) {
			case ".crt":
				pem, _ := os.ReadFile(file) // without it, the handshake fails
				roots.AppendCertsFromPEM(pem)
			case ".cert":
				pair, err := tls.LoadX509KeyPair(file, strings.TrimSuffix(file, ".cert")+".key")
				if err != nil {
					return nil, fmt.Errorf("client certificate %s: %w", file, err)
				}
				config.Certificates = append(config.Certificates, pair)
			}
		}
	}
	return config, nil
}

// patient turns the answers of a busy or broken server into a *LaterError.
type patient struct{ http.RoundTripper }

func (p patient) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := p.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	code := resp.StatusCode
	if code < 500 && code != http.StatusTooManyRequests && code != http.StatusRequestTimeout {
		return resp, nil
	}
	defer resp.Body.Close()
	err = fmt.Errorf("the registry answers %d %s%s", code, http.StatusText(code), reasonIn(resp))
	if code == http.StatusTooManyRequests {
		err = model.CauseRateLimited.Errorf("%w", err)
	}
	return nil, &LaterError{Err: err, At: retryAfter(resp.Header.Get("Retry-After"), time.Now())}
}

// reasonIn is like reasonOf for a response. It takes a registry's list of errors or plain text, but no web page.
func reasonIn(resp *http.Response) string {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // a part is better than nothing
	var answer errcode.ErrorResponse
	if json.Unmarshal(body, &struct{ Errors *errcode.Errors }{&answer.Errors}) == nil {
		return reasonOf(&answer)
	}
	text := strings.TrimSpace(string(body))
	if text == "" || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain") {
		return ""
	}
	return fmt.Sprintf(" (%.200q)", text)
}

// retryAfter returns the time that the header Retry-After names in seconds or as a date, or else zero.
func retryAfter(header string, now time.Time) time.Time {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return now.Add(min(time.Duration(seconds)*time.Second, longestRetryAfter))
	}
	if at, err := http.ParseTime(header); err == nil {
		return now.Add(min(max(at.Sub(now), 0), longestRetryAfter))
	}
	return time.Time{}
}

// stallConn fails if nothing arrives for stallTimeout. A download as a whole may take any time.
type stallConn struct{ net.Conn }

func (c stallConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}
