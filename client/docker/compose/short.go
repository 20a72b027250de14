package compose

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// The functions of this file expand short forms. They return nil if they refuse one.

func keepText(_ *reader, s *node) *node { return s }

// as returns the expansion of a text that is the value of the given keys.
func as(names ...string) func(*reader, *node) *node {
	return func(_ *reader, s *node) *node {
		n := newMapping(s.Place)
		for _, name := range names {
			n.set(name, s.text, s.tag)
		}
		return n
	}
}

func shortTest(_ *reader, s *node) *node {
	return &node{Place: s.Place, kind: list, items: []*node{newText(s.Place, "CMD-SHELL"), newText(s.Place, s.text)}}
}

// splitWords splits a command as Docker does. Only quotes, backslashes and comments are special: no shell runs it.
func splitWords(r *reader, s *node) *node {
	n := &node{Place: s.Place, kind: list}
	var (
		word           strings.Builder
		quote          rune // or # in a comment
		begun, escaped bool
	)
	end := func() {
		if begun && r.spend(s.Place, 1, 0) {
			n.items = append(n.items, newText(s.Place, word.String()))
		}
		begun = false
		word.Reset()
	}
	for _, c := range s.text {
		operator := quote == 0 && !escaped && strings.ContainsRune(";&|<>", c)
		// Compose ends the command there. Docker's stacks keep it, which is useful within a word such as (a|b).
		if operator && (r.Compose || !begun) {
			r.refuseIfActive(s.Problem("no shell runs the command, so %c does not work: "+
				"write sh -c '…', or put it in quotes for an argument", c))
			return nil
		}
		switch {
		case quote == '#':
			if c == '\n' {
				quote = 0
			}
		case escaped:
			escaped = false
			word.WriteRune(c)
		case c == '\\' && quote != '\'':
			begun, escaped = true, true
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			begun, quote = true, c
		case quote == 0 && !begun && (c == '\u201c' || c == '\u2018'):
			r.refuseIfActive(s.Problem("typographic quotes join no words: use plain ones"))
			return nil
		case quote == 0 && c == '#' && !begun && !r.Compose:
			quote = c
		case quote == 0 && strings.ContainsRune(" \t\r\n", c):
			end()
		default:
			begun = true
			word.WriteRune(c)
		}
	}
	if escaped || quote != 0 && quote != '#' {
		r.refuse(s.Place, "a quote is not closed, or a backslash ends the command")
		return nil
	}
	end()
	return n
}

// shortPort expands [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL] to a list, because both ports may be ranges.
func shortPort(r *reader, s *node) *node {
	text, protocol, _ := strings.Cut(s.text, "/")
	ports, ok := r.portRange(s.Place, text)
	if !ok {
		return nil
	}
	n := &node{Place: s.Place, kind: list}
	for _, p := range ports {
		port := newMapping(s.Place).set("target", strconv.Itoa(int(p.Target)), "!!int").
			set("protocol", cmp.Or(strings.ToLower(protocol), "tcp"), "")
		if p.Published != 0 {
			port.set("published", strconv.Itoa(int(p.Published)), "!!int")
		}
		if p.HostIP.IsValid() {
			port.set("host_ip", p.HostIP.String(), "")
		}
		if !p.HostRange().IsValid() {
			port.set("mode", "ingress", "")
		}
		n.items = append(n.items, port)
	}
	return n
}

// portRange returns each port of [[ADDRESS:]PUBLISHED:]TARGET. A published range with one target publishes them all.
func (r *reader) portRange(at Place, text string) ([]model.PortSpec, bool) {
	if strings.Contains(text, "=") {
		r.refuse(at, "%q is not [[ADDRESS:]PUBLISHED:]TARGET", text)
		return nil, false
	}
	ports, err := parse.HostPort(strings.TrimPrefix(text, ":"))
	if err != nil {
		r.refuse(at, "%q: %v", text, cmp.Or(errors.Unwrap(err), err))
		return nil, false
	}
	if p := ports[0]; p.PublishedTo != 0 {
		for p.Published < p.PublishedTo {
			p.Published++
			ports = append(ports, p)
		}
	}
	return ports, r.spend(at, 5*len(ports), 0)
}

// shortVolume expands [SOURCE:]TARGET[:OPTION,…].
func shortVolume(r *reader, s *node) *node {
	parts := strings.Split(s.text, ":")
	switch {
	case len(parts) > 1 && len(parts[0]) == 1 && (strings.HasPrefix(parts[1], `\`) || len(parts) > 2 &&
		strings.HasPrefix(parts[2], "/")), strings.HasPrefix(s.text, `\\`), strings.HasPrefix(s.text, `.\`):
		r.refuse(s.Place, "%s is a path of Windows: name a path of the nodes, with slashes", s.text)
		return nil
	case len(parts) > 3 || slices.Contains(parts, ""):
		r.refuse(s.Place, "%q is not [SOURCE:]TARGET[:OPTIONS]", s.text)
		return nil
	case len(parts) == 1:
		return newMapping(s.Place).set("target", parts[0], "")
	}
	n := newMapping(s.Place).set("source", parts[0], "").set("target", parts[1], "")
	for option := range strings.SplitSeq(strings.Join(parts[2:], ""), ",") {
		switch {
		case option == "ro" || option == "rw":
			n.set("read_only", strconv.FormatBool(option == "ro"), "!!bool")
		case option == "nocopy":
			n.keys["volume"] = newMapping(s.Place).set("nocopy", "true", "!!bool")
		case slices.Contains(model.Propagations(), option):
			n.keys["bind"] = newMapping(s.Place).set("propagation", option, "")
		case !slices.Contains([]string{"", "z", "Z", "cached", "delegated", "consistent"}, option):
			r.refuseIfActive(s.Problem("the option %q is unknown: remove it, or write ro for a read-only mount", option))
		}
	}
	return n
}

// finishVolume adds the type of a mount, and makes the path of a bind absolute.
func finishVolume(r *reader, n *node) {
	source := n.get("source").str()
	switch {
	case n.get("type") != nil:
	case strings.IndexAny(source, "./~") == 0:
		n.set("type", "bind", "")
	default:
		n.set("type", "volume", "")
	}
	if n.get("type").str() == "bind" && source != "" {
		n.keys["source"].text, n.keys["source"].relative = r.path(source), r.path(source) != source
	}
}

// finishFile makes the path of a secret or a config absolute.
func finishFile(r *reader, n *node) {
	if file := n.get("file"); file.str() != "" {
		file.text, file.tag = r.path(file.text), ""
	}
}

// shortDevice expands SOURCE[:TARGET][:PERMISSIONS].
func shortDevice(r *reader, s *node) *node {
	parts := strings.Split(s.text, ":")
	if model.IsCDIDevice(s.text) { // its colons are part of the name
		parts = []string{s.text}
	}
	if len(parts) == 1 || !strings.HasPrefix(parts[1], "/") {
		parts = slices.Insert(parts, 1, parts[0])
	}
	if len(parts) > 3 {
		r.refuse(s.Place, "%q is not SOURCE[:TARGET][:PERMISSIONS]", s.text)
		return nil
	}
	return newMapping(s.Place).set("source", parts[0], "").set("target", parts[1], "").
		set("permissions", strings.Join(parts[2:], ""), "")
}
