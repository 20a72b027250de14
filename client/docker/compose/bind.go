package compose

import (
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/model"
)

// Bind is a bind mount whose source may exist on some machines only.
type Bind struct {
	Place
	model.Mount
	Local     string // the source as this machine spells it
	MustExist bool   // the deploy must not create the source
	// Relative is set if the source is beside the stack files, and the nodes do not create it by themselves.
	Relative bool
}

// binds returns the binds of a service. It leaves out sources with placeholders.
func (b *builder) binds(s *Service) (out []Bind) {
	for i, n := range s.node.get("volumes").all() {
		m, source := s.Spec.Task.Mounts[i], n.get("source")
		if m.Type != model.MountBind || source == nil || strings.Contains(m.Source, "{{") {
			continue
		}
		bind := Bind{Place: n.Place, Mount: m, Local: source.text}
		// Swarm creates no absolute path, which may be mistyped or on a disk that is not mounted yet.
		createdByDefault := n.get("bind", "create_host_path") == nil && (b.Compose || source.relative)
		bind.MustExist = !m.CreateSource && !createdByDefault
		bind.Relative = source.relative && !m.CreateSource
		out = append(out, bind)
	}
	return out
}

// AsContent returns a config that can replace the bind in a service, if its source is a small read-only file of this
// machine. A file that other users may not read becomes a secret.
func (b Bind) AsContent(service model.ServiceSpec) (s Secret, ref model.SecretRef, ok bool) {
	info, err := os.Stat(b.Local)
	if err != nil || !b.ReadOnly || !info.Mode().IsRegular() {
		return s, ref, false
	}
	ref = model.SecretRef{
		Kind: model.KindConfig, Name: secrets.SentFileName(service.Name, b.Target), Target: b.Target, Mode: 0o444,
	}
	mode := info.Mode()
	if runtime.GOOS == "windows" {
		mode = assumedMode(b.Local)
	}
	if mode&0o004 == 0 {
		ref.Kind = model.KindSecret
	}
	if mode&0o100 != 0 {
		ref.Mode = 0o555
	}
	labels := map[string]string{LabelStack: service.Labels[LabelStack]}
	s = Secret{Place: b.Place, Kind: ref.Kind, Name: ref.Name, Labels: labels, file: b.Local}
	return s, ref, info.Size() <= int64(ref.Kind.MaxSize())
}

// assumedMode returns a mode for a file of Windows, which has none. Any file may be private, and a script or a program
// for Linux is executable.
func assumedMode(name string) os.FileMode {
	head := make([]byte, 4)
	if f, err := os.Open(name); err == nil { // the reader of its content reports errors
		_, _ = io.ReadFull(f, head)
		f.Close()
	}
	if strings.HasPrefix(string(head), "#!") || string(head) == "\x7fELF" {
		return 0o700
	}
	return 0o600
}
