package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"sync"

	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/swarmnet/swarmnet/model"
)

// withEachLogin calls try with the login of ctx, then with the node's, and then with none, until the host accepts one.
// If it accepts none, the error is that of the first, as explained by registryError. Its cause tells whether there
// was any login to refuse.
func withEachLogin(ctx context.Context, host string, try func(auth.CredentialFunc) error) error {
	var node nodeLogin
	logins := []auth.CredentialFunc{node.read, nil}
	given, hasGiven := LoginOf(ctx, host)
	if hasGiven {
		logins = slices.Insert(logins, 0, fixedLogin(given))
	}
	var first error
	for _, login := range logins {
		if login == nil && node.credential == auth.EmptyCredential { // the last attempt had none either
			break
		}
		err := try(login)
		if !denied(err) {
			return registryError(err, host)
		}
		first = cmp.Or(first, registryError(err, host))
	}
	if hasGiven || node.credential != auth.EmptyCredential {
		first = model.CauseDenied.Of(host).Errorf("%w", first)
	}
	if node.err != nil {
		return fmt.Errorf("%w; the node's login cannot be read: %.200q", first, node.err)
	}
	return first
}

func fixedLogin(l model.Login) auth.CredentialFunc {
	return auth.StaticCredential(l.Registry,
		auth.Credential{Username: l.Username, Password: l.Password, RefreshToken: l.IdentityToken})
}

// nodeLogin reads the node's login for one host when that host first asks for it.
type nodeLogin struct {
	once       sync.Once
	credential auth.Credential
	err        error
}

// read returns no error, so that a broken file or credential helper does not block public images.
func (n *nodeLogin) read(ctx context.Context, host string) (auth.Credential, error) {
	n.once.Do(func() {
		ctx, cancel := context.WithTimeout(ctx, stallTimeout/2)
		defer cancel()
		var store credentials.Store
		store, n.err = credentials.NewStore(dockerConfig(), credentials.StoreOptions{})
		if n.err == nil {
			n.credential, n.err = credentials.Credential(store)(ctx, host)
		}
	})
	return n.credential, nil
}

func dockerConfig() string { return filepath.Join(dockerDir(), "config.json") }

// dockerDir returns the directory of Docker's configuration. A daemon of systemd has no HOME.
func dockerDir() string {
	home := os.Getenv("HOME")
	if u, err := user.Current(); home == "" && err == nil {
		home = u.HomeDir
	}
	return cmp.Or(os.Getenv("DOCKER_CONFIG"), filepath.Join(cmp.Or(home, "/root"), ".docker"))
}

func denied(err error) bool {
	answer, answered := errors.AsType[*errcode.ErrorResponse](err)
	return errors.Is(err, auth.ErrBasicCredentialNotFound) ||
		answered && (answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden ||
			answer.StatusCode == http.StatusBadRequest && answer.Method == http.MethodPost) // RFC 6749, 5.2
}

// reasonOf returns the registry's own words for an error, as a remark in parentheses, or "".
func reasonOf(err error) string {
	answer, ok := errors.AsType[*errcode.ErrorResponse](err)
	if !ok || len(answer.Errors) == 0 {
		return ""
	}
	return fmt.Sprintf(" (%.200q)", cmp.Or(answer.Errors[0].Message, answer.Errors[0].Code))
}
