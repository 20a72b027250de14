package dispatcher

import (
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// addSecrets adds the secret versions and the registry credentials that a task of the set needs for its start. It may
// also add the labels of its service to the task.
func addSecrets(s *state.State, a model.AssignmentSet, t model.Task) {
	if !secrets.Needed(t) { // it has started already, or must stop
		return
	}
	add := func(secret model.Secret, v model.SecretVersion) {
		sent := a.Secrets[secret.ID]
		sent.ID, sent.Kind, sent.Name = secret.ID, secret.Kind, secret.Name
		if _, exists := sent.Version(v.ID); !exists {
			sent.Versions = append(sent.Versions, v)
			a.Secrets[sent.ID] = sent
		}
	}
	if login, ok := s.LoginOf(t); ok {
		add(login, login.Newest())
	}
	for _, ref := range t.Spec.Secrets {
		secret, _ := s.SecretByName(ref.Kind, ref.Name)
		v, ok := secret.Version(ref.Version)
		if ok {
			add(secret, v)
		}
		// The template of a secret may use the service's labels. A task has those only if its own spec has templates.
		if v.Templated && !t.Spec.Templates {
			service, _ := s.Service(t.Service)
			t.ServiceLabels = service.Spec.Labels
			a.Tasks[t.ID] = t
		}
	}
}
