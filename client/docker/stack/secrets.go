package stack

import (
	"context"
	"maps"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
)

type secretName struct {
	kind model.SecretKind
	name string
}

// secret is a secret or a config that a deploy stores.
type secret struct {
	Change
	put ops.SecretPut
	at  compose.Place
}

func (p *Plan) planSecrets(ctx context.Context) error {
	known := map[secretName]model.Secret{}
	for _, s := range p.cluster.secrets {
		known[secretName{s.Kind, s.Name}] = s
	}
	var own []secret
	for _, s := range p.stack.Secrets {
		has, exists := known[secretName{s.Kind, s.Name}]
		p.versions[secretName{s.Kind, s.Name}] = has.Newest().ID
		switch {
		case s.External && !exists:
			p.refuse(s.Place, "the external %s %s does not exist: `swarmnet %[1]s create %[2]s FILE` makes it",
				s.Kind, s.Name)
		case s.External:
		case exists && Of(has.Labels) != p.stack.Name:
			p.refuse(s.Place, notOurs, s.Kind, s.Name)
		default:
			if put, err := p.readSecret(s); err != nil {
				p.refuse(s.Place, "%v", err)
			} else {
				own = append(own, secret{put: put, at: s.Place})
			}
		}
	}
	// The managers check each content and compare it, because nobody can read a secret back.
	trials, errs := parallel.Map(own, func(s secret) (ops.SecretStored, error) {
		s.put.DryRun = true
		return p.client.PutSecret(ctx, s.put)
	})
	for i, s := range own {
		p.contents[secretName{s.put.Kind, s.put.Name}] = s.put
		switch status.Code(errs[i]) {
		case codes.OK:
			p.planSecret(s, known[secretName{s.put.Kind, s.put.Name}], trials[i])
		case codes.InvalidArgument, codes.FailedPrecondition:
			p.refuse(s.at, "%s", ops.Message(errs[i]))
		default:
			return errs[i]
		}
	}
	return nil
}

// readSecret returns the request that stores a secret.
func (p *Plan) readSecret(s compose.Secret) (ops.SecretPut, error) {
	data, warning, err := s.Content(s.Kind.MaxSize())
	if warning != "" {
		p.warn(s.Place, "%s", warning)
	}
	if err == nil {
		err = model.Secret{Kind: s.Kind, Name: s.Name, Versions: []model.SecretVersion{{Data: data}}}.Validate()
	}
	// The stack's services get the new version together with their other changes, so that each rolls out once.
	return ops.SecretPut{
		Kind: s.Kind, Name: s.Name, Labels: s.Labels, Data: data, Templated: s.Templated,
		ExceptLabels: []string{Label(p.stack.Name)},
	}, err
}

// planSecret adds a secret to the plan if its trial shows a change.
func (p *Plan) planSecret(s secret, has model.Secret, trial ops.SecretStored) {
	s.Change = Change{Action: Update, Kind: s.put.Kind.String(), Name: s.put.Name}
	if !trial.Created && !trial.NewVersion { // has was read earlier, and may lack that version
		p.versions[secretName{s.put.Kind, s.put.Name}] = trial.Version
	}
	type labelled struct{ Labels map[string]string }
	switch {
	case trial.Created:
		s.Action = Creation
	case trial.NewVersion || !maps.Equal(has.Labels, s.put.Labels):
		s.Fields = differences(flatten(labelled{has.Labels}), flatten(labelled{s.put.Labels}))
	default:
		return
	}
	if trial.NewVersion {
		s.Fields = append(s.Fields, Field{"Content", model.Hidden, model.Hidden})
		p.versions[secretName{s.put.Kind, s.put.Name}] = ""
	}
	p.secrets = append(p.secrets, s)
}
