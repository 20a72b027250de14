package registry

import (
	"context"

	"github.com/swarmnet/swarmnet/model"
)

type loginKey struct{}

// WithLogin returns a context whose requests to the login's registry use it, and not the node's own.
func WithLogin(ctx context.Context, l model.Login) context.Context {
	return context.WithValue(ctx, loginKey{}, l)
}

// LoginOf returns the login that WithLogin has set for a registry.
func LoginOf(ctx context.Context, registry string) (model.Login, bool) {
	l, ok := ctx.Value(loginKey{}).(model.Login)
	return l, ok && l.Registry == registry
}
