package swarmnet

import (
	"fmt"
	"strings"
)

// Constraint is a condition on the nodes that may run a task: KEY==VALUE or KEY!=VALUE. The comparison ignores case, as
// in Docker.
type Constraint struct {
	Key   string // "node.id", "node.hostname", "node.name", "node.role", "node.platform.os", "node.platform.arch", "node.labels.NAME"
	Not   bool
	Value string
}

const labelPrefix = "node.labels."

// ParseConstraint parses a value of `service create --constraint`.
func ParseConstraint(s string) (Constraint, error) {
	// Split at the first operator, because the value may contain another.
	at, not := strings.Index(s, "=="), false
	if ne := strings.Index(s, "!="); ne >= 0 && (at < 0 || ne < at) {
		at, not = ne, true
	}
	if at < 0 {
		return Constraint{}, fmt.Errorf("constraint %q has neither == nor !=: write it like node.role==worker", s)
	}
	c := Constraint{Key: strings.TrimSpace(s[:at]), Not: not, Value: strings.TrimSpace(s[at+2:])}
	switch c.Key {
	case "node.id", "node.hostname", "node.name", "node.role", "node.platform.os", "node.platform.arch":
	default:
		if !strings.HasPrefix(c.Key, labelPrefix) || len(c.Key) == len(labelPrefix) {
			return Constraint{}, fmt.Errorf("constraint %q asks for the unknown key %q: node.id, node.hostname, node.name, node.role, node.platform.os, node.platform.arch and node.labels.NAME are known", s, c.Key)
		}
	}
	if c.Value == "" {
		return Constraint{}, fmt.Errorf("constraint %q has no value: write it like node.role==worker", s)
	}
	return c, nil
}

func (c Constraint) String() string {
	if c.Not {
		return c.Key + "!=" + c.Value
	}
	return c.Key + "==" + c.Value
}

// Match reports whether a node meets the constraint.
func (c Constraint) Match(n Node) bool { return strings.EqualFold(c.value(n), c.Value) != c.Not }

func (c Constraint) value(n Node) string {
	switch c.Key {
	case "node.id":
		return string(n.ID)
	case "node.hostname":
		return n.Description.Hostname
	case "node.name":
		return n.Name()
	case "node.role":
		return n.Role.String()
	case "node.platform.os":
		return n.Description.OS
	case "node.platform.arch":
		return n.Description.Arch
	}
	return n.Spec.Labels[strings.TrimPrefix(c.Key, labelPrefix)]
}

// Zones returns the node's value for each key of Spread, in lower case. A missing label has the empty value.
func (p Placement) Zones(n Node) []string {
	var out []string
	for _, key := range p.Spread {
		out = append(out, strings.ToLower(Constraint{Key: key}.value(n)))
	}
	return out
}

// maxSpread bounds the length of Placement.Spread, because the scheduler's work grows with it.
const maxSpread = 16

func (p Placement) validateSpread() error {
	if len(p.Spread) > maxSpread {
		return fmt.Errorf("%d placement preferences are too many: at most %d are possible", len(p.Spread), maxSpread)
	}
	for _, key := range p.Spread {
		if name, ok := strings.CutPrefix(key, labelPrefix); !ok || name == "" || strings.Contains(name, "=") {
			return fmt.Errorf("tasks cannot be spread over %q: node.labels.NAME is wanted", key)
		}
	}
	return nil
}
