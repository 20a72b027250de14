package ops

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Each kind of object has one table of filters, for the command line and for Docker's API. The keys have Docker's
// meanings. Those of containers and tasks are in sandboxfilters.go and taskfilters.go.

// NodeFilters returns the filters of nodes.
func NodeFilters() filter.Table[model.Node] {
	label := filter.Label(func(n model.Node) map[string]string { return n.Spec.Labels })
	return filter.Table[model.Node]{
		"id":         filter.Prefix(func(n model.Node) model.NodeID { return n.ID }),
		"name":       filter.Prefix(func(n model.Node) string { return n.Name() }),
		"node.label": label,
		"label":      label, // as in constraints, a node's labels also stand for those of its engine
		"role":       filter.OneOf([]string{"manager", "worker"}, func(n model.Node) string { return n.Spec.Role.String() }),
		"membership": filter.OneOf([]string{"accepted", "pending"}, func(model.Node) string { return "accepted" }),
		"availability": filter.OneOf([]string{"active", "pause", "drain"},
			func(n model.Node) string { return n.Spec.Availability.String() }),
	}
}

// ServiceFilters returns the filters of services.
func ServiceFilters() filter.Table[Service] {
	return filter.Table[Service]{
		"id": filter.Prefix(func(s Service) model.ServiceID { return s.ID }),
		"name": filter.Text(func(s Service, prefix string) bool {
			return strings.HasPrefix(strings.ToLower(s.Spec.Name), strings.ToLower(prefix))
		}),
		"label": filter.Label(func(s Service) map[string]string { return s.Spec.Labels }),
		"mode": filter.OneOf([]string{"replicated", "global", "replicated-job", "global-job", "external"},
			func(s Service) string { return s.Spec.Mode.String() }),
		"runtime": runtimeKey[Service](),
	}
}

// runtimeKey returns the key for Swarm's kinds of tasks. All of ours count as containers.
func runtimeKey[T any]() filter.Key[T] {
	return filter.OneOf([]string{"container", "plugin", "attachment"}, func(T) string { return "container" })
}

// SecretFilters returns the filters of secrets and configs.
func SecretFilters() filter.Table[model.Secret] {
	name := func(s model.Secret) string { return s.Name }
	return filter.Table[model.Secret]{
		"id":    filter.Prefix(func(s model.Secret) model.SecretID { return s.ID }),
		"name":  filter.Prefix(name),
		"names": filter.Equal(name),
		"label": filter.Label(func(s model.Secret) map[string]string { return s.Labels }),
	}
}

// NetworkFilters returns the filters of networks. The key dangling needs MarkUsed.
func NetworkFilters() filter.Table[Network] {
	hasDriver := func(n Network, name string) bool {
		return n.Spec.Driver == name || n.Spec.Driver == model.DriverNone && name == "null" // Docker's name
	}
	hasScope := func(n Network, scope string) bool {
		if !n.Local || driver.Of(n.Network).Cluster { // a worker reads the cluster's networks from its own daemon
			return scope == "cluster" || scope == "swarm"
		}
		return scope == "node" || scope == "local"
	}
	return filter.Table[Network]{
		"id":    filter.Prefix(func(n Network) model.NetworkID { return n.ID }),
		"name":  filter.Pattern(func(n Network) []string { return []string{n.Spec.Name} }),
		"label": filter.Label(func(n Network) map[string]string { return n.Spec.Labels }),
		"driver": filter.Text(hasDriver).
			Offering(model.DriverBridge, model.DriverHost, model.DriverMacvlan, model.DriverNone, model.DriverOverlay),
		"scope": filter.Choice([]string{"node", "cluster", "local", "swarm", "global"}, hasScope),
		"type": filter.Choice([]string{"builtin", "custom"},
			func(n Network, kind string) bool { return n.Predefined() == (kind == "builtin") }),
		"dangling": filter.Truth(Network.isDangling),
	}
}

// isDangling reports whether a prune removes the network.
func (n Network) isDangling() bool { return !n.Used && !n.Predefined() && !n.Spec.Ingress }

// ListedVolume is a volume of a node, or a copy in the managers' list.
type ListedVolume struct {
	Name   string
	Labels map[string]string
	Used   bool
}

// VolumeFilters returns the filters of volumes.
func VolumeFilters() filter.Table[ListedVolume] {
	return filter.Table[ListedVolume]{
		"name":     filter.Pattern(func(v ListedVolume) []string { return []string{v.Name} }),
		"label":    filter.Label(func(v ListedVolume) map[string]string { return v.Labels }),
		"driver":   filter.Equal(func(ListedVolume) string { return "local" }).Offering("local"),
		"dangling": filter.Truth(func(v ListedVolume) bool { return !v.Used }),
	}
}

// ImageFilters returns the filters for the names of images. images returns all that are listed.
func ImageFilters(images func() (ImageSet, error), now func() time.Time) filter.Table[ClusterImage] {
	created := func(m ClusterImage) time.Time { return m.GetCreated().AsTime() }
	creationOf := func(ref string) (time.Time, error) {
		all, err := images()
		if err != nil {
			return time.Time{}, err
		}
		im, _, err := all.Find(ref)
		return im.GetCreated().AsTime(), err
	}
	isDangling := func(m ClusterImage) bool {
		if m.GetTag() != "" || m.Nodes != nil { // the tag that another node has does not count
			return m.GetTag() == ""
		}
		all, _ := images() // m is one of them
		return len(all.withDigest(m.GetDigest()).Tags) == 0
	}
	return filter.Table[ClusterImage]{
		"reference": filter.Parsed(checkWildcards, hasReference),
		"label":     filter.Label(func(m ClusterImage) map[string]string { return m.GetConfig().GetLabels() }),
		"dangling":  filter.Truth(isDangling),
		"before":    createdKey(created, time.Time.Before, creationOf),
		"since":     createdKey(created, time.Time.After, creationOf),
		"until": createdKey(created, time.Time.Before, func(value string) (time.Time, error) {
			return parseUntil(value, now())
		}).With(filter.OneValue),
	}
}

func checkWildcards(pattern string) (string, error) {
	if _, err := path.Match(pattern, ""); err != nil {
		return "", filter.Invalid("%v: expected a name with the wildcards *, ? or [a-z]", err)
	}
	return pattern, nil
}

// hasReference reports whether a shell pattern matches the repository of an image, alone or with its tag or digest.
func hasReference(m ClusterImage, pattern string) bool {
	names := []string{m.GetRepository(), m.GetRepository() + "@" + m.GetDigest(), ImageName(m.Image)}
	return slices.ContainsFunc(names, func(name string) bool {
		matches, _ := path.Match(pattern, name)
		return matches || pattern == name // IPv6 hosts have brackets
	})
}

// createdKey returns a key whose values are bounds for the creation of an object.
func createdKey[T any](created func(T) time.Time, isWithin func(t, bound time.Time) bool,
	parseBound func(string) (time.Time, error)) filter.Key[T] {
	match := func(obj T, bound time.Time) bool { return isWithin(created(obj), bound) }
	return filter.Parsed(parseBound, match).With(filter.AllValues)
}

func parseUntil(value string, now time.Time) (time.Time, error) {
	t, err := parse.Moment("until", value, now)
	if err != nil || t.IsZero() {
		return t, filter.Invalid("expected %s", parse.MomentForms)
	}
	return t, nil
}
