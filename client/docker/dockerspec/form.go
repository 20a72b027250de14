package dockerspec

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

// Docker's clients expect to read what they have written, but the translation loses spellings, absent defaults and
// settings without an effect. ServiceSpec.DockerForm has these as a JSON list of the type spelling.

// spelling is one field as a client has written it. It only applies while swarmnet's own value stays the same.
type spelling struct {
	Path    string          `json:"p"`
	Ours    uint32          `json:"o"` // checksum of swarmnet's own value
	Written json.RawMessage `json:"w"`
}

// maxForm is the size of the largest DockerForm, in bytes. Further spellings are lost.
const maxForm = 16 << 10

// ServiceSpec is a spec with the field that Docker's present types lack.
type ServiceSpec struct {
	swarm.ServiceSpec
	Networks []swarm.NetworkAttachmentConfig `json:",omitempty"` // counts if TaskTemplate has none
}

// Current returns the spec with its networks in their present place.
func (d ServiceSpec) Current() swarm.ServiceSpec {
	if len(d.TaskTemplate.Networks) == 0 {
		d.TaskTemplate.Networks = d.Networks
	}
	return d.ServiceSpec
}

// These paths have ServiceSpec.Networks, if a client has written them beside those of TaskTemplate, or in their place.
const networksBeside, networksInstead = "+Networks", "=Networks"

// Form returns the DockerForm for s, which FromDocker has made of written and old.
func Form(written ServiceSpec, s, old model.ServiceSpec) string {
	form := marks(written.Labels, s, old)
	s.DockerForm = encodeForm(form) // the marks decide which labels are shown
	d, ours := written.Current(), plain(s)
	// Docker completes these, too.
	d.Name, d.Mode = ours.Name, ours.Mode
	if d.EndpointSpec != nil {
		d.EndpointSpec = ours.EndpointSpec
	}
	if c := d.TaskTemplate.ContainerSpec; c != nil {
		d.TaskTemplate.ContainerSpec = new(*c)
	}
	mask(d.TaskTemplate)
	mask(ours.TaskTemplate)
	d.Labels = withKeptSettings(d.Labels, s)
	if len(written.Networks) > 0 {
		sp := spelling{networksBeside, networksSum(s), encoded(reflect.ValueOf(written.Networks))}
		if len(written.TaskTemplate.Networks) == 0 {
			sp.Path = networksInstead
		}
		form = append(form, sp)
	}
	differences(reflect.ValueOf(ours), reflect.ValueOf(d), "", func(sp spelling) { form = append(form, sp) })
	return encodeForm(form)
}

func networksSum(s model.ServiceSpec) uint32 {
	return crc32.ChecksumIEEE(encoded(reflect.ValueOf(plain(s).TaskTemplate.Networks)))
}

// OldNetworks returns ServiceSpec.Networks as a client has written them, and whether TaskTemplate had none.
func OldNetworks(s model.ServiceSpec) (list []swarm.NetworkAttachmentConfig, instead bool) {
	for _, sp := range decodeForm(s.DockerForm) {
		applies := (sp.Path == networksBeside || sp.Path == networksInstead) && sp.Ours == networksSum(s)
		if applies && json.Unmarshal(sp.Written, &list) == nil {
			return list, sp.Path == networksInstead
		}
	}
	return nil, false
}

func decodeForm(text string) (form []spelling) {
	if text == "" || json.Unmarshal([]byte(text), &form) != nil {
		return nil
	}
	return form
}

func encodeForm(all []spelling) string {
	var form []spelling
	size := 0
	for _, sp := range all {
		if n := size + len(sp.Path) + len(sp.Written) + len(`{"p":"","o":4294967295,"w":},`); n < maxForm {
			form, size = append(form, sp), n
		}
	}
	if form == nil {
		return ""
	}
	return string(encoded(reflect.ValueOf(form)))
}

// mask removes what no form may have: the versions of secrets, which the managers change, and the values of variables.
func mask(d swarm.TaskSpec) {
	SetSecretIDs(d, func(model.SecretKind, string) string { return "" })
	if c := d.ContainerSpec; c != nil {
		c.Env = each(c.Env, func(e string) string { return strings.SplitAfterN(e, "=", 2)[0] })
	}
}

// unmask undoes mask with the values of t.
func unmask(d swarm.TaskSpec, t model.TaskSpec) {
	SetSecretIDs(d, Versions(t))
	env, values := value(d.ContainerSpec).Env, t.Env
	for i, e := range env {
		if len(values) > 0 && strings.HasSuffix(e, "=") {
			env[i], values = values[0], values[1:]
		}
	}
}

func differences(ours, written reflect.Value, path string, report func(spelling)) {
	switch kind := ours.Kind(); {
	case kind == reflect.Pointer && !ours.IsNil() && !written.IsNil() && ours.Elem().Kind() == reflect.Struct:
		differences(ours.Elem(), written.Elem(), path, report)
	case kind == reflect.Struct:
		for f := range ours.Type().Fields() {
			at := strings.TrimPrefix(path+"."+f.Name, ".")
			differences(ours.FieldByIndex(f.Index), written.FieldByIndex(f.Index), at, report)
		}
	case (kind == reflect.Slice || kind == reflect.Map) && ours.Len()+written.Len() == 0:
	case kind == reflect.String && written.IsZero(): // Docker, too, shows the default of an enumeration
	case !bytes.Equal(encoded(ours), encoded(written)):
		report(spelling{path, crc32.ChecksumIEEE(encoded(ours)), encoded(written)})
	}
}

func encoded(v reflect.Value) []byte {
	text, _ := json.Marshal(v.Interface()) // it fails only for a ratio that is no number, and then shows no difference
	return text
}

// ToDocker returns as much of a spec as Docker can say, as a client of Docker's API has last written it. A program of
// the host has no image, and an external service no replicas.
func ToDocker(s model.ServiceSpec) swarm.ServiceSpec { return spelled(s, false) }

// WithDefaults is ToDocker with the defaults of the settings that the client has left out.
func WithDefaults(s model.ServiceSpec) swarm.ServiceSpec { return spelled(s, true) }

func spelled(s model.ServiceSpec, defaults bool) swarm.ServiceSpec {
	d, form := plain(s), decodeForm(s.DockerForm)
	if form == nil {
		return d
	}
	mask(d.TaskTemplate)
	for _, sp := range form {
		v, ok := field(reflect.ValueOf(&d), sp.Path)
		if !ok || crc32.ChecksumIEEE(encoded(v)) != sp.Ours {
			continue
		}
		fill := defaults && !strings.Contains(sp.Path, ".Healthcheck.") // those depend on the image
		written := reflect.New(v.Type())
		if json.Unmarshal(sp.Written, written.Interface()) == nil && !(fill && written.Elem().IsZero()) {
			v.Set(written.Elem())
		}
	}
	unmask(d.TaskTemplate, s.Task)
	return d
}

// field returns the value at a path, if it exists and may be set.
func field(v reflect.Value, path string) (reflect.Value, bool) {
	for name := range strings.SplitSeq(path, ".") {
		v = reflect.Indirect(v)
		if v.Kind() != reflect.Struct {
			return v, false
		}
		v = v.FieldByName(name)
	}
	return v, v.CanSet()
}

// Versions returns a function for SetSecretIDs that gives the versions which a task has, or else the empty id.
func Versions(t model.TaskSpec) func(model.SecretKind, string) string {
	return func(kind model.SecretKind, name string) string {
		i := slices.IndexFunc(t.Secrets, func(r model.SecretRef) bool { return r.Kind == kind && r.Name == name })
		if i < 0 {
			return ""
		}
		return string(t.Secrets[i].Version)
	}
}

// SetSecretIDs gives the container of d new references to its secrets and configs, with the ids for their names.
func SetSecretIDs(d swarm.TaskSpec, id func(kind model.SecretKind, name string) string) {
	c := d.ContainerSpec
	if c == nil {
		return
	}
	c.Secrets = each(c.Secrets, func(p *swarm.SecretReference) *swarm.SecretReference {
		r := value(p)
		r.SecretID = id(model.KindSecret, r.SecretName)
		return &r
	})
	c.Configs = each(c.Configs, func(p *swarm.ConfigReference) *swarm.ConfigReference {
		r := value(p)
		r.ConfigID = id(model.KindConfig, r.ConfigName)
		return &r
	})
}
