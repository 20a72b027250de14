package dockerspec

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Link returns NAME:ALIAS for Docker's forms of a link: NAME, NAME:ALIAS and /NAME:/CONTAINER/ALIAS.
func Link(text string) string {
	name, alias, _ := strings.Cut(strings.TrimPrefix(text, "/"), ":")
	return name + ":" + path.Base(cmp.Or(alias, name))
}

// links reads the links of a container and of its endpoints. Each applies on all its networks.
func (r *reader) links(s *model.SandboxSpec, d ContainerRequest) {
	all := each(value(d.HostConfig).Links, Link)
	for _, e := range value(d.NetworkingConfig).EndpointsConfig {
		all = append(all, each(value(e).Links, Link)...)
	}
	slices.Sort(all)
	s.Links = slices.Compact(all)
	hasNames := func(a model.NetworkAttachment) bool {
		return a.Network != model.DriverBridge && a.Network != model.DriverHost &&
			a.Network != model.DriverNone
	}
	r.lacks(len(all) > 0 && !slices.ContainsFunc(s.Networks, hasNames), "HostConfig.Links",
		"links without DNS: put both containers on a network from `docker network create`")
}
