package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Constraint is a condition on the nodes that may run a task: KEY==VALUE or KEY!=VALUE. The comparison ignores case, as
// in Docker.
type Constraint struct {
	Key   string // such as "node.role", "node.ip" or "node.labels.NAME"
	Not   bool
	Value string
}

const (
	labelPrefix = "node.labels."
	ipKey       = "node.ip"
)

// ParseConstraint parses a value of `service create --constraint`. It accepts Docker's other spellings of a key, which
// a spec must not have: see Constraint.String.
func ParseConstraint(s string) (Constraint, error) { return parseConstraint(s, nodeKey) }

// nodeKey returns swarmnet's spelling of a key. Docker ignores the case, but for a label's name. Its engines have
// labels of their own, and here those are the node's.
func nodeKey(key string) string {
	for _, prefix := range []string{labelPrefix, "engine.labels."} {
		if len(key) > len(prefix) && strings.EqualFold(key[:len(prefix)], prefix) {
			return labelPrefix + key[len(prefix):]
		}
	}
	return strings.ToLower(key)
}

// SpreadKey returns the entry of Placement.Spread for a key in one of Docker's spellings. It is empty for node.id and
// node.hostname, because tasks are spread over the nodes anyway.
func SpreadKey(key string) (string, error) {
	key = nodeKey(strings.TrimSpace(key))
	if key == "node.id" || key == "node.hostname" {
		return "", nil
	}
	return key, Placement{Spread: []string{key}}.validateSpread()
}

// goArch returns Go's name of a processor architecture, which nodes and images have. Docker's nodes have the kernel's.
func goArch(name string) string {
	name = strings.ToLower(name)
	switch name {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	case "armv6l", "armv7l":
		return "arm"
	case "i386", "i686":
		return "386"
	}
	return name
}

func parseConstraint(s string, spell func(key string) string) (Constraint, error) {
	// Split at the first operator, because the value may contain another.
	at, not := strings.Index(s, "=="), false
	if ne := strings.Index(s, "!="); ne >= 0 && (at < 0 || ne < at) {
		at, not = ne, true
	}
	if at < 0 {
		return Constraint{}, fmt.Errorf("constraint %q has neither == nor !=: write it like node.role==worker", s)
	}
	c := Constraint{Key: spell(strings.TrimSpace(s[:at])), Not: not, Value: strings.TrimSpace(s[at+2:])}
	switch c.Key {
	case "node.id", "node.hostname", "node.name", "node.role", "node.platform.os", "node.platform.arch":
	case ipKey:
		if !c.subnet().IsValid() {
			return Constraint{}, fmt.Errorf("constraint %q: expected an IP address or a subnet", s)
		}
	default:
		if !strings.HasPrefix(c.Key, labelPrefix) || len(c.Key) == len(labelPrefix) {
			return Constraint{}, unknownKey(s, c.Key)
		}
	}
	if c.Value == "" {
		return Constraint{}, fmt.Errorf("constraint %q has no value: write it like node.role==worker", s)
	}
	return c, nil
}

// unknownKey does not list node.ip, because managers up to feature level 4 compare the words of refusals.
func unknownKey(constraint, key string) error {
	return fmt.Errorf("constraint %q asks for the unknown key %q: node.id, node.hostname, node.name, node.role, "+
		"node.platform.os, node.platform.arch and node.labels.NAME are known", constraint, key)
}

// IsIPConstraint reports whether an entry of Placement.Constraints has the key node.ip.
func IsIPConstraint(text string) bool {
	key, _, _ := strings.Cut(strings.Replace(text, "!=", "==", 1), "==")
	return key != text && strings.TrimSpace(key) == ipKey
}

// subnet returns the value of a constraint on node.ip, or the zero value if that is malformed.
func (c Constraint) subnet() netip.Prefix {
	if addr, err := netip.ParseAddr(c.Value); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	subnet, _ := netip.ParsePrefix(c.Value)
	return subnet
}

// String returns the form for Placement.Constraints.
func (c Constraint) String() string {
	if c.Not {
		return c.Key + "!=" + c.Value
	}
	return c.Key + "==" + c.Value
}

// Match reports whether a node meets the constraint.
func (c Constraint) Match(n Node) bool {
	if c.Key == ipKey {
		advertised, _ := netip.ParseAddrPort(n.Description.APIAddr) // it may have a name instead
		return c.subnet().Contains(cmp.Or(advertised.Addr(), n.Description.VTEP)) != c.Not
	}
	if c.Key == "node.platform.arch" {
		c.Value = goArch(c.Value)
	}
	return strings.EqualFold(c.value(n), c.Value) != c.Not
}

// Matcher returns a function that reports whether a node meets the constraints and has one of the platforms.
func (p Placement) Matcher() func(Node) bool {
	var constraints []Constraint
	for _, text := range p.Constraints {
		if c, err := ParseConstraint(text); err == nil {
			constraints = append(constraints, c)
		}
	}
	return func(n Node) bool {
		return p.HasPlatformOf(n) && !slices.ContainsFunc(constraints, func(c Constraint) bool { return !c.Match(n) })
	}
}

// ValidatePlatform returns an error unless name can be an entry of Placement.Platforms.
func ValidatePlatform(name string) error {
	if strings.Count(name, "/") != 1 || !spelled(name, lowerCase+"/", digits+"_", 63) {
		return fmt.Errorf("%q is not a platform: write it like linux/amd64", name)
	}
	return nil
}

// HasPlatformOf reports whether the node's platform is allowed.
func (p Placement) HasPlatformOf(n Node) bool {
	return len(p.Platforms) == 0 || slices.ContainsFunc(p.Platforms, func(platform string) bool {
		os, arch, _ := strings.Cut(platform, "/")
		return (os == "" || os == n.Description.OS) && n.Description.hasArch(arch)
	})
}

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
			return fmt.Errorf("tasks cannot be spread over %q: expected node.labels.NAME", key)
		}
	}
	return nil
}

// compatibleSeparator joins the architectures of an image and of a node in an entry of Placement.Platforms.
const compatibleSeparator = "_on_"

// WidestArch returns the 64-bit architecture that also runs the programs of a 32-bit one. It returns others unchanged.
func WidestArch(architecture string) string {
	switch architecture {
	case "386":
		return "amd64"
	case "arm":
		return "arm64"
	}
	return architecture
}

// RunsOn reports whether a node of an architecture runs images for a platform, which is OS/ARCHITECTURE[/VARIANT].
// Besides their own, amd64 runs those for 386, and arm64 those for arm. That needs an agent of CompatibleLevel.
func RunsOn(platform, architecture string) bool {
	os, rest, _ := strings.Cut(platform, "/")
	arch, _, _ := strings.Cut(rest, "/")
	arch = goArch(arch)
	return os == "linux" && (arch == architecture || WidestArch(arch) == architecture)
}

// PlacementPlatforms returns Placement.Platforms for the platforms of an image. If 64-bit nodes can only run a 32-bit
// variant, it adds an entry such as linux/386_on_amd64. The scheduler does not infer that entry, because an upgrade
// would then start tasks of existing services.
func PlacementPlatforms(ofImage []string) []string {
	out := slices.Clone(ofImage)
	for _, platform := range ofImage {
		arch, isLinux := strings.CutPrefix(platform, "linux/")
		wide := WidestArch(arch)
		entry := platform + compatibleSeparator + wide
		if isLinux && !slices.Contains(out, "linux/"+wide) && !slices.Contains(out, entry) {
			out = append(out, entry)
		}
	}
	slices.Sort(out)
	return out
}

// hasArch reports whether the node matches the architecture in an entry of Placement.Platforms.
func (d *NodeDescription) hasArch(arch string) bool {
	if _, wide, compatible := strings.Cut(arch, compatibleSeparator); compatible {
		return wide == d.Arch && d.FeatureLevel >= CompatibleLevel
	}
	return arch == "" || goArch(arch) == d.Arch
}
