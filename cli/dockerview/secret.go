package dockerview

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// Secret returns the fields of `docker secret inspect` or `docker config inspect`.
func Secret(s swarmnet.Secret) Object {
	spec := Object{"Name": s.Name, "Labels": s.Labels, "Templating": nil}
	if s.Newest().Templated {
		spec["Templating"] = Object{"Name": "golang"}
	}
	if s.Kind == swarmnet.KindConfig {
		spec["Data"] = s.Newest().Data
	}
	return withMeta(s.Meta, Object{"Spec": spec})
}

// secretRefs returns the references of one kind. The id in each is that of the version.
func secretRefs(all []swarmnet.SecretRef, kind swarmnet.SecretKind) (out []Object) {
	prefix, dir := "Secret", swarmnet.SecretsDir+"/"
	if kind == swarmnet.KindConfig {
		prefix, dir = "Config", ""
	}
	for _, r := range all {
		if r.Kind != kind {
			continue
		}
		o := Object{prefix + "ID": r.Version, prefix + "Name": r.Name, "File": nil}
		if r.Env == "" {
			o["File"] = Object{
				"Name": strings.TrimPrefix(r.Target, dir), "Mode": r.Mode,
				"UID": fmt.Sprint(r.UID), "GID": fmt.Sprint(r.GID),
			}
		}
		out = append(out, o)
	}
	return out
}
