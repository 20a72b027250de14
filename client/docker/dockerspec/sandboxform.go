package dockerspec

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/swarmnet/swarmnet/model"
)

// settings are the parts of a container that its DockerForm is about.
type settings struct {
	Config *container.Config
	Host   *container.HostConfig
}

// SandboxForm returns the DockerForm for s, which SandboxFromDocker has made of d.
func SandboxForm(d ContainerRequest, s model.SandboxSpec, image container.Config) string {
	image.Healthcheck = nil // it is added after the spellings
	c, h := SandboxToDocker(s, image)
	written := settings{new(value(d.Config)), new(value(d.HostConfig))}
	// Docker completes these, too.
	written.Config.Env, written.Config.Labels = c.Env, c.Labels
	written.Config.Volumes = union(image.Volumes, written.Config.Volumes)
	written.Config.ExposedPorts = union(c.ExposedPorts, written.Config.ExposedPorts)
	// The mode is stored even if it equals ours, which follows later changes of the networks. Docker only replaces the
	// name of a container by its id.
	var form []spelling
	if mode := cmp.Or(written.Host.NetworkMode, "default"); !mode.IsContainer() {
		form = append(form, spelling{Path: "Host.NetworkMode", Written: encoded(reflect.ValueOf(mode))})
	}
	written.Host.NetworkMode = h.NetworkMode
	written.Host.Links = h.Links
	// Other fields that a client has left out show their defaults, or the values of the image.
	stayEmpty := []string{
		"Config.AttachStdin", "Config.AttachStdout", "Config.AttachStderr", "Config.Healthcheck.Interval",
		"Config.Healthcheck.Timeout", "Config.Healthcheck.Retries", "Host.Mounts", "Host.Sysctls",
		"Host.Resources.NanoCPUs",
	}
	differences(reflect.ValueOf(settings{c, h}), reflect.ValueOf(written), "", func(sp spelling) {
		if v, _ := field(reflect.ValueOf(written), sp.Path); !v.IsZero() || slices.Contains(stayEmpty, sp.Path) {
			form = append(form, sp)
		}
	})
	return encodeForm(form)
}

// PublicForm returns the part of a container's DockerForm that is no secret, and that no other setting tells.
func PublicForm(form string) string {
	const exposed = "Config.ExposedPorts"
	if !strings.Contains(form, exposed) { // lists ask for each container
		return ""
	}
	return encodeForm(slices.DeleteFunc(decodeForm(form), func(sp spelling) bool { return sp.Path != exposed }))
}

func union[M ~map[K]struct{}, K comparable](a, b M) M {
	all := M{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return all
}

// spell applies a DockerForm. It compares no checksums, because UpdatedForm drops outdated spellings.
func (s settings) spell(form string) {
	for _, sp := range decodeForm(form) {
		if v, ok := field(reflect.ValueOf(s), sp.Path); ok {
			if written := reflect.New(v.Type()); json.Unmarshal(sp.Written, written.Interface()) == nil {
				v.Set(written.Elem())
			}
		}
	}
}
