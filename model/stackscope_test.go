package model

import (
	"strings"
	"testing"
)

func TestScopeOwnsByTheFirstPartOfAName(t *testing.T) {
	s := StackScope{Stacks: []string{"shop", "pr[0-9]*"}}
	for name, want := range map[string]bool{
		"shop_web": true, "shop_a_db": true, "pr42_db": true, "pr4-fix_db": true,
		"shop": false, "shops_web": false, "Shop_web": false, "prod_db": false, "_shop": false, "x_shop_web": false, "": false,
	} {
		if s.Owns(name) != want {
			t.Errorf("it owns %q: %t", name, !want)
		}
	}
}

func TestBadScopesNameTheirCause(t *testing.T) {
	withGrant := func(g Grant) StackScope { return StackScope{Stacks: []string{"shop"}, Allow: []Grant{g}} }
	for _, c := range []struct {
		scope StackScope
		want  string
	}{
		{StackScope{Allow: []Grant{"port=80"}}, "needs a --stack"},
		{StackScope{Stacks: []string{"shop_a"}}, "first _"},
		{StackScope{Stacks: []string{"pr[0-9"}}, "not a stack or a pattern"},
		{StackScope{Stacks: []string{"shop,blog"}}, "not a stack or a pattern"},
		{StackScope{Stacks: []string{""}}, "not a stack or a pattern"},
		{withGrant("proxy"), "expected network="},
		{withGrant("network="), "expected network="},
		{withGrant("network=host"), "role operator"},
		{withGrant("secret=prod_*"), "no pattern"},
		{withGrant("port=0"), "expected a port"},
		{withGrant("port=90-80"), "expected a port"},
		{withGrant("bind=/srv/"), "absolute path"},
		{withGrant("label=swarmnet"), "traefik and caddy"},
		{withGrant("volume=a\nb"), "printable"},
	} {
		if err := c.scope.Validate(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.scope, err, c.want)
		}
	}
}

func FuzzStackScope(f *testing.F) {
	f.Add("pr[0-9]*", "port=80-90", "pr1_web", uint16(85))
	f.Fuzz(func(t *testing.T, pattern, grant, name string, port uint16) {
		s := StackScope{Stacks: []string{pattern}, Allow: []Grant{Grant(grant)}}
		switch {
		case s.Validate() != nil:
		case s.Owns(name) && !s.Owns(StackOfName(name)+"_"):
			t.Errorf("%s owns %q, but not its stack", s, name)
		case s.AllowsPort(port) && (port == 0 || !strings.HasPrefix(grant, "port=")):
			t.Errorf("%s allows port %d", s, port)
		}
	})
}
