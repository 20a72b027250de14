package stackscope

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// CheckTask refuses a service's task that the holder may not enter, because it has more than the holder could give it.
// A network that the cluster does not have, such as the host's, is zero in networks.
func (h Holder) CheckTask(service string, t model.TaskSpec, networks []model.Network) error {
	s := subject{h, "service", service}
	if err := s.checkObject(t, nil); err != nil {
		return err
	}
	for _, n := range networks {
		if err := s.checkAttachment(n); err != nil {
			return err
		}
	}
	return s.checkTask(t)
}

// checkTask checks the values of the permitted fields.
func (s subject) checkTask(t model.TaskSpec) error {
	raisesPriority := func(u model.Ulimit) bool { return u.Name == "rtprio" || u.Name == "nice" }
	switch {
	case t.Container == nil:
		return s.refuse(runsOnHost)
	case slices.ContainsFunc(t.Ulimits, raisesPriority):
		return s.refuse("set the ulimits rtprio and nice")
	case t.OOMScoreAdj < 0:
		return s.refuse("lower its OOM score")
	case t.Privileges.NoNewPrivileges != nil && !*t.Privileges.NoNewPrivileges:
		return s.refuse("turn no-new-privileges off")
	case t.SidecarOf() != "" && !s.isInSameStack(t.SidecarOf()):
		return s.refuse("share the network of service " + t.SidecarOf())
	case t.RunOf != nil && !s.isInSameStack(t.RunOf.Name):
		return s.refuse("be a run of service " + t.RunOf.Name)
	}
	for _, name := range t.Privileges.CapAdd {
		if model.CapabilitySet([]string{name})&model.DefaultCapabilities() == 0 {
			return s.refuse("add the capability " + name)
		}
	}
	for _, ref := range t.Secrets {
		if err := s.checkUse(model.GrantKind(ref.Kind.String()), ref.Name); err != nil {
			return err
		}
	}
	for _, m := range t.Mounts {
		if err := s.checkMount(m); err != nil {
			return err
		}
	}
	return nil
}

// beginsWithOwnName matches a source that begins with the name of its service, and so with its stack.
var beginsWithOwnName = regexp.MustCompile(`^\{\{ *\.(Service|Task)\.Name *\}\}`)

func (s subject) checkMount(m model.Mount) error {
	// A template can give any text, and another one on each node.
	filled := model.Task{Spec: model.TaskSpec{Mounts: []model.Mount{m}}, Node: "node", ServiceName: s.name}.SpecOn(model.Node{})
	if strings.Contains(filled.Mounts[0].Source, "{{") {
		return s.refuse(fmt.Sprintf("compute the source %s by a template", m.Source))
	}
	fixedPart, _, _ := strings.Cut(m.Source, "{{")
	switch {
	case m.Type == model.MountTmpfs:
		return nil
	case m.BindsDockerSocket():
		return s.refuse(bindsSocket)
	case m.Type == model.MountBind:
		return s.require(model.GrantBind.Of(m.Source), "bind "+m.Source)
	case m.Type != model.MountVolume:
		return s.refuse("have a mount of the type " + m.Type.String())
	case m.Source == "", s.isInSameStack(fixedPart), beginsWithOwnName.MatchString(m.Source):
		return nil
	}
	return s.require(model.GrantVolume.Of(m.Source), "use volume "+m.Source)
}
