package specflags

import (
	"encoding/csv"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/model"
)

// secretRows follow the row of --image, because the default target of a config depends on it.
func (d *draft) secretRows(l Lookups) []row {
	of := func(kind model.SecretKind, target string, names cobra.CompletionFunc) row {
		const syntax = "NAME, or source=NAME with target=PATH,uid=,gid=,mode= or with env=VARIABLE"
		return row{service: kind.String(), value: d.secrets(kind), complete: names, completeRm: names,
			help:       fmt.Sprintf("%s for the tasks: %s; repeatable (default target %s)", kind, syntax, target),
			updateHelp: fmt.Sprintf("%s to add, in its newest version: %s; repeatable", kind, syntax),
			rmHelp:     fmt.Sprintf("NAME of a %s to remove; repeatable", kind)}
	}
	return []row{
		of(model.KindSecret, model.SecretsDir+"/NAME", l.Secrets),
		of(model.KindConfig, "/NAME; without an image "+model.ConfigsDir+"/NAME", l.Configs),
	}
}

// secrets is the list of one kind. In an update, a new element replaces the one with its target or variable.
func (d *draft) secrets(kind model.SecretKind) value {
	refs := &d.spec.Task.Secrets
	had := slices.Clone(*refs)
	return list(each(func(arg string) error {
		r, err := secretRef(kind, arg, d.container.Image != "")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(*refs, func(o model.SecretRef) bool {
			return o.Target == r.Target && o.Env == r.Env && slices.Contains(had, o)
		})
		if i >= 0 {
			(*refs)[i] = r
		} else {
			*refs = append(*refs, r)
		}
		return nil
	}), each(func(name string) error {
		if !drop(refs, func(r model.SecretRef) bool { return r.Kind == kind && r.Name == name }) {
			return fmt.Errorf("the service has no such %s", kind)
		}
		return nil
	}))
}

// secretRef parses NAME, or source=NAME with target=PATH,uid=N,gid=N,mode=OCTAL or env=VARIABLE.
func secretRef(kind model.SecretKind, s string, hasImage bool) (model.SecretRef, error) {
	r := model.SecretRef{Kind: kind}
	lines, err := csv.NewReader(strings.NewReader(s)).ReadAll()
	if err != nil || len(lines) != 1 {
		return r, errors.New("expected NAME or source=NAME,target=PATH")
	}
	hasMode := false
	for i, field := range lines[0] {
		key, value, ok := strings.Cut(field, "=")
		if !ok && i == 0 {
			key, value = "source", field
		}
		key = strings.ToLower(key)
		switch key {
		case "source", "src":
			r.Name = value
		case "target":
			r.Target = value
		case "env":
			r.Env = value
		case "uid":
			r.UID, err = unsigned(value, 10)
		case "gid":
			r.GID, err = unsigned(value, 10)
		case "mode":
			r.Mode, err = unsigned(strings.TrimPrefix(value, "0o"), 8)
			hasMode = true
		default:
			return r, fmt.Errorf("%q is unknown: source, target, uid, gid, mode and env are known", key)
		}
		if err != nil || value == "" {
			return r, fmt.Errorf("%s needs a value, as in source=db,target=password,uid=70,gid=70,mode=0400", key)
		}
	}
	if r.Env != "" {
		return r, r.Validate()
	}
	if !hasMode {
		r.Mode = 0o444
	}
	if r.Target == "" {
		r.Target = r.Name
	}
	switch {
	case path.IsAbs(r.Target):
		r.Target = path.Clean(r.Target)
	case kind == model.KindSecret:
		r.Target = path.Join(model.SecretsDir, r.Target)
	case hasImage:
		r.Target = path.Join("/", r.Target)
	default:
		r.Target = path.Join(model.ConfigsDir, r.Target)
	}
	return r, r.Validate()
}

func unsigned(s string, base int) (uint32, error) {
	n, err := strconv.ParseUint(s, base, 32)
	return uint32(n), err
}
