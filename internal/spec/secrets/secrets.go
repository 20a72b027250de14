// Package secrets turns the versions of secrets, configs and logins into what one task gets. It does no I/O.
package secrets

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Needed reports whether the node of a task needs its secrets. After the start, the task has them by itself.
func Needed(t model.Task) bool {
	return !t.Standalone() && t.Desired <= model.DesireRunning && t.Status.State < model.TaskRunning
}

// Given is what a node has for the start of a task.
type Given struct {
	// Missing means that a manager must send something first.
	Missing bool
	Login   model.Login
	// versions belong to the elements of TaskSpec.Secrets.
	versions []model.SecretVersion
}

// For returns the part of AssignmentSet.Secrets that a task needs.
func For(t model.Task, all map[model.SecretID]model.Secret) (g Given) {
	if !Needed(t) || len(t.Spec.Secrets)+len(all) == 0 {
		return g
	}
	g.versions = make([]model.SecretVersion, len(t.Spec.Secrets))
	login := t.LoginName()
	for _, s := range all {
		if s.Kind == model.KindLogin && s.Name == login {
			g.Login, g.Missing = wire.LoginFromData(s.Newest().Data), len(s.Versions) == 0
		}
		for i, ref := range t.Spec.Secrets {
			if ref.Names(s) {
				g.versions[i], _ = s.Version(ref.Version)
			}
		}
	}
	g.Missing = g.Missing || slices.ContainsFunc(g.versions, func(v model.SecretVersion) bool { return v.ID == "" })
	return g
}

// Contents returns the content for each element of the task's Spec.Secrets, with its templates executed.
func (g Given) Contents(t model.Task, on model.Node) (out [][]byte, err error) {
	var m meter
	defer m.close()
	for i, v := range g.versions {
		ref, data := t.Spec.Secrets[i], v.Data
		if v.Templated {
			r := rendering{meter: &m, task: t, versions: g.versions, confidential: ref.Kind == model.KindSecret}
			if data, err = r.render(data, on); err != nil {
				return nil, fmt.Errorf("the template of %s %s fails: %w", ref.Kind, ref.Name, err)
			}
		}
		out = append(out, data)
	}
	return out, nil
}
