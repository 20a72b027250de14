package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// StackScope is what the holder of a certificate controls, in addition to the rights of the role read-only.
type StackScope struct {
	Stacks []string // names, or patterns as for path.Match
	Allow  []Grant
}

// Grant lets the services of a StackScope use something outside their stacks. It has the form KIND=NAME.
type Grant string

// GrantKind is the first part of a Grant.
type GrantKind string

// These are the values of GrantKind.
const (
	GrantNetwork GrantKind = "network"
	GrantSecret  GrantKind = "secret"
	GrantConfig  GrantKind = "config"
	GrantVolume  GrantKind = "volume"
	GrantPort    GrantKind = "port"  // a published port, or a range FIRST-LAST
	GrantBind    GrantKind = "bind"  // one path, and none below it
	GrantLabel   GrantKind = "label" // one of ProxyLabels
)

// GrantKinds returns all values of GrantKind.
func GrantKinds() []GrantKind {
	return []GrantKind{GrantNetwork, GrantSecret, GrantConfig, GrantVolume, GrantPort, GrantBind, GrantLabel}
}

// ProxyLabels returns the beginnings of the labels by which a service claims a site at a shared proxy.
func ProxyLabels() []string { return []string{"traefik", "caddy"} }

// Of returns the grant for a name.
func (k GrantKind) Of(name string) Grant { return Grant(string(k) + "=" + name) }

// StackOfName returns the stack to which an object belongs by its name: the part before the first '_', or "".
func StackOfName(name string) string {
	if stack, _, found := strings.Cut(name, "_"); found {
		return stack
	}
	return ""
}

// Owns reports whether the object with a name belongs to one of the stacks.
func (s StackScope) Owns(name string) bool {
	stack := StackOfName(name)
	return stack != "" && slices.ContainsFunc(s.Stacks, func(pattern string) bool {
		matches, _ := path.Match(pattern, stack) // Validate has checked the pattern
		return matches
	})
}

// AllowsPort reports whether a grant has a published port.
func (s StackScope) AllowsPort(port uint16) bool {
	return slices.ContainsFunc(s.Allow, func(g Grant) bool {
		ports, isPort := strings.CutPrefix(string(g), string(GrantPort.Of("")))
		first, last := parsePortRange(ports)
		return isPort && first <= port && port <= last
	})
}

// parsePortRange reads PORT or FIRST-LAST. For other text, first is above last.
func parsePortRange(text string) (first, last uint16) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	a, errFrom := strconv.ParseUint(from, 10, 16)
	b, errTo := strconv.ParseUint(to, 10, 16)
	if errFrom != nil || errTo != nil || a == 0 {
		return 1, 0
	}
	return uint16(a), uint16(b)
}

// String returns the flags that give a certificate this scope.
func (s StackScope) String() string {
	var flags []string
	for _, pattern := range s.Stacks {
		flags = append(flags, "--stack "+pattern)
	}
	for _, g := range s.Allow {
		flags = append(flags, "--allow "+string(g))
	}
	return strings.Join(flags, " ")
}

// Validate checks the scope of a new certificate.
func (s StackScope) Validate() error {
	const mostStacks, mostGrants = 64, 256
	switch {
	case len(s.Stacks) == 0:
		return errors.New("a certificate with --allow needs a --stack")
	case len(s.Stacks) > mostStacks || len(s.Allow) > mostGrants:
		return fmt.Errorf("a certificate may have %d stacks and %d grants", mostStacks, mostGrants)
	}
	for _, pattern := range s.Stacks {
		_, err := path.Match(pattern, "")
		switch {
		case strings.Contains(pattern, "_"):
			return fmt.Errorf("stack %.80q cannot have a certificate, because the first _ of a name ends its stack: "+
				"deploy it with - instead", pattern)
		case err != nil || !spelled(pattern, letters+digits+"*?[", "-]^", 63):
			return fmt.Errorf("%.80q is not a stack or a pattern: expected letters, digits and -, with *, ? or [0-9]", pattern)
		}
	}
	for _, g := range s.Allow {
		if err := g.validate(); err != nil {
			return fmt.Errorf("cannot allow %.80q: %w", g, err)
		}
	}
	return nil
}

func (g Grant) validate() error {
	text, name, _ := strings.Cut(string(g), "=")
	kind := GrantKind(text)
	first, last := parsePortRange(name)
	switch {
	case !slices.Contains(GrantKinds(), kind) || name == "":
		return errors.New("expected network=, secret=, config=, volume=, port=, bind= or label=, and a name")
	case len(name) > 1024 || strings.ContainsFunc(name, func(c rune) bool { return !strconv.IsPrint(c) }):
		return errors.New("expected up to 1024 bytes of printable text")
	case kind == GrantNetwork && (name == DriverHost || name == DriverBridge):
		return errors.New("that network needs the role operator")
	case kind == GrantPort && first > last:
		return errors.New("expected a port, or a range such as 8000-8099")
	case kind == GrantBind && (!path.IsAbs(name) || name != path.Clean(name)):
		return errors.New("expected an absolute path without .. or a final /")
	case kind == GrantLabel && !slices.Contains(ProxyLabels(), name):
		return errors.New("only the labels of traefik and caddy need a grant")
	case kind != GrantBind && strings.ContainsAny(name, "*?["):
		return errors.New("a grant names one object, and takes no pattern")
	}
	return nil
}
