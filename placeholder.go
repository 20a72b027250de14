package swarmnet

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The hostname, the environment, the labels and the sources of mounts of a service's tasks may contain placeholders,
// written like those of Docker. All other text stays as it is, so that a variable can hold a program's own template.
const placeholders = "{{.Service.ID}}, {{.Service.Name}}, {{.Task.ID}}, {{.Task.Name}}, {{.Task.Slot}}, " +
	"{{.Node.ID}}, {{.Node.Hostname}}, {{.Node.Platform.OS}} and {{.Node.Platform.Architecture}}"

// placeholder returns the value of a placeholder for the task on its node.
func (t Task) placeholder(name string, on Node) (string, bool) {
	switch name {
	case ".Service.ID":
		return string(t.Service), true
	case ".Service.Name":
		return t.ServiceName, true
	case ".Task.ID":
		return string(t.ID), true
	case ".Task.Name":
		return t.Name(), true
	case ".Task.Slot":
		if t.Slot == 0 { // a global service, as in the task's name
			return string(t.Node), true
		}
		return strconv.FormatUint(uint64(t.Slot), 10), true
	case ".Node.ID":
		return string(t.Node), true
	case ".Node.Hostname":
		return on.Description.Hostname, true
	case ".Node.Platform.OS":
		return on.Description.OS, true
	case ".Node.Platform.Architecture":
		return on.Description.Arch, true
	}
	return "", false
}

// expander returns a function that gives the result of a text's template, or else the text with its placeholders
// replaced.
func (t Task) expander(on Node, w *templateWork) func(string) string {
	return func(text string) string {
		if t.Spec.Templates {
			if result, ok := t.render(text, on, w); ok {
				return result
			}
		}
		return t.replace(text, on)
	}
}

func (t Task) replace(text string, on Node) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	var out strings.Builder
	for piece := range strings.SplitAfterSeq(text, "}}") {
		if i := strings.LastIndex(piece, "{{"); i >= 0 && strings.HasSuffix(piece, "}}") {
			if value, ok := t.placeholder(strings.Trim(piece[i+2:len(piece)-2], " "), on); ok {
				piece = piece[:i] + value
			}
		}
		out.WriteString(piece)
	}
	return out.String()
}

func hasPlaceholder(text string) bool { return Task{}.replace(text, Node{}) != text }

// HasPlaceholder reports whether the source contains a placeholder.
func (m Mount) HasPlaceholder() bool { return hasPlaceholder(m.Source) }

// Sample returns the mount as some task of a service could get it.
func (m Mount) Sample() Mount {
	if isTemplate(m.Source, new(templateWork)) { // it may depend on the service's labels
		m.Source = map[MountType]string{MountBind: "/"}[m.Type] + "sample"
	}
	return ServiceSpec{Name: "sample", Task: TaskSpec{Mounts: []Mount{m}}}.sampleTask().Mounts[0]
}

// HasPlaceholders reports whether any setting contains a placeholder.
func (t TaskSpec) HasPlaceholders() bool {
	for _, value := range t.Labels {
		if hasPlaceholder(value) {
			return true
		}
	}
	return t.Templates || hasPlaceholder(t.Hostname) || slices.ContainsFunc(t.Env, hasPlaceholder) ||
		slices.ContainsFunc(t.Mounts, func(m Mount) bool {
			return m.HasPlaceholder() || m.Volume != nil && hasPlaceholder(m.Volume.Device+m.Volume.Options)
		})
}

// mapTexts returns the spec with f applied to each text that may have placeholders.
func (t TaskSpec) mapTexts(f func(string) string) TaskSpec {
	t.Hostname, t.Env, t.Labels = f(t.Hostname), slices.Clone(t.Env), maps.Clone(t.Labels)
	for i, e := range t.Env {
		t.Env[i] = f(e)
	}
	for _, name := range slices.Sorted(maps.Keys(t.Labels)) { // f may reach a limit
		t.Labels[name] = f(t.Labels[name])
	}
	t.Mounts = mapMounts(t.Mounts, f)
	return t
}

func mapMounts(all []Mount, f func(string) string) []Mount {
	out := slices.Clone(all)
	for i, m := range out {
		out[i].Source = cmp.Or(f(m.Source), m.Source) // without a name, the volume would end with its task
		if m.Volume != nil {
			v := *m.Volume
			v.Device, v.Options = f(v.Device), f(v.Options)
			out[i].Volume = &v
		}
	}
	return out
}

// mountsOn returns the task's mounts with the placeholders replaced. A node describes itself, so its values are
// restricted to the characters of a name.
func (t Task) mountsOn(n Node, w *templateWork) []Mount {
	for _, text := range []*string{&n.Description.Hostname, &n.Description.OS, &n.Description.Arch} {
		*text = FitHostname(*text)
	}
	return mapMounts(t.Spec.Mounts, t.expander(n, w))
}

// HostnameOn returns the hostname of the task's spec, with the placeholders replaced for its node.
func (t Task) HostnameOn(n Node) string {
	return FitHostname(t.expander(n, new(templateWork))(t.Spec.Hostname))
}

// SpecOn returns the task's spec with all placeholders replaced for its node.
func (t Task) SpecOn(n Node) TaskSpec {
	if !t.Spec.HasPlaceholders() {
		return t.Spec
	}
	s := t.Spec.mapTexts(t.expander(n, new(templateWork)))
	s.Hostname, s.Mounts = FitHostname(s.Hostname), t.mountsOn(n, new(templateWork))
	return s
}

// FitHostname returns a text as a valid hostname, or an empty one. It replaces other characters by '-', and cuts the
// name to 63 characters.
func FitHostname(s string) string {
	s = strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' || c == '.' {
			return c
		}
		return '-'
	}, s)
	return strings.Trim(s[:min(len(s), 63)], "-_.")
}

// sample returns a task that the service could have, and its node.
func (s ServiceSpec) sample() (Task, Node) {
	id := DeriveID("sample")
	t := Task{ID: TaskID(id), Service: ServiceID(id), ServiceName: s.Name, Node: NodeID(id), Spec: s.Task}
	if t.ServiceLabels = s.Labels; s.Mode.HasSlots() {
		t.Slot = max(1, s.Replicas)
	}
	return t, Node{Description: NodeDescription{Hostname: "node", OS: "linux", Arch: "amd64"}}
}

// sampleTask returns the spec with a hostname and mounts that a task could get, before FitHostname.
func (s ServiceSpec) sampleTask() TaskSpec {
	t, n := s.sample()
	t.Spec.Hostname, t.Spec.Mounts = t.expander(n, nil)(s.Task.Hostname), t.mountsOn(n, nil)
	return t.Spec
}
