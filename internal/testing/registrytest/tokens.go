package registrytest

import (
	"fmt"
	"net/http"
	"slices"
)

// WithTokens puts a registry behind a token server that accepts some passwords. The empty one is for anonymous pulls.
func WithTokens(registry http.Handler, passwords ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		switch _, password, _ := req.BasicAuth(); {
		case req.URL.Path == "/token" && slices.Contains(passwords, password):
			fmt.Fprint(w, `{"token": "good"}`)
		case req.Header.Get("Authorization") == "Bearer good":
			registry.ServeHTTP(w, req)
		default:
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+req.Host+`/token"`)
			http.Error(w, `{"errors": [{"message": "not with `+password+`"}]}`, http.StatusUnauthorized)
		}
	}
}
