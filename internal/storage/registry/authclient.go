package registry

import (
	"net/http"

	"oras.land/oras-go/v2/registry/remote/auth"
)

// authClient sends the requests for a repository.
type authClient struct {
	prefix         string // of all paths
	own, anonymous *auth.Client
}

func newAuthClient(way http.RoundTripper, prefix string, login auth.CredentialFunc) authClient {
	with := func(login auth.CredentialFunc) *auth.Client {
		return &auth.Client{
			Client: &http.Client{Transport: way}, Header: http.Header{"User-Agent": {"swarmnet"}},
			Cache: auth.NewCache(), Credential: login,
		}
	}
	return authClient{prefix, with(login), with(nil)}
}

// Do follows a redirect to another registry with an anonymous token, because the login is not for that one.
func (c authClient) Do(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Path = c.prefix + req.URL.Path
	resp, err := c.own.Do(req)
	if err != nil || resp.StatusCode != http.StatusUnauthorized || resp.Request.URL.Host == req.URL.Host {
		return resp, err
	}
	resp.Body.Close()
	req.URL, req.Host = resp.Request.URL, resp.Request.URL.Host
	return c.anonymous.Do(req)
}
