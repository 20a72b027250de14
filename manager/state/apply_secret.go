package state

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// maxVersionsSize limits the sum of the versions of one name, which are one item of a snapshot.
	maxVersionsSize = 32 << 20 // bytes
	// maxVariableSize is below MAX_ARG_STRLEN of execve(2), with room for the name.
	maxVariableSize = 120 << 10 // bytes
)

func (c PutSecret) apply(x *tx) *Rejection {
	old, exists := x.s.SecretByName(c.Secret.Kind, c.Secret.Name)
	if r := c.check(x, old, exists); r != nil {
		return r
	}
	v := old
	if !exists {
		v = model.Secret{ID: c.Secret.Newest().ID, Kind: c.Secret.Kind, Name: c.Secret.Name}
	}
	v.Labels = c.Secret.Labels
	var updates []model.Service
	if len(c.Secret.Versions) > 0 {
		added := c.Secret.Newest()
		added.CreatedAt = x.m.At
		v.Versions = withNewest(v.Versions, added)
		if v.Kind == model.KindLogin {
			v.Versions = []model.SecretVersion{v.Newest()} // no spec names a login
		}
		if v.Size() > maxVersionsSize {
			return reject(FailedPrecondition, "the versions of %s %s would have more than %d MiB: "+
				"update the services that still use old ones", v.Kind, v.Name, maxVersionsSize>>20).about(v)
		}
		var r *Rejection
		if updates, r = c.serviceUpdates(x, v); r != nil {
			return r
		}
	}
	if v.Newest().ID != old.Newest().ID || !maps.Equal(v.Labels, old.Labels) {
		put(x, v)
	}
	for _, next := range updates {
		svc, _ := x.s.Service(next.ID)
		x.updateSpec(svc, next.Spec, model.UpdateRunning)
	}
	x.result.ID = string(v.Newest().ID)
	return nil
}

func (c PutSecret) check(x *tx, old model.Secret, exists bool) *Rejection {
	s, id := c.Secret, c.Secret.Newest().ID
	_, taken := old.Version(id)
	isNewID := model.ValidID(id) && !taken && !x.s.secrets.has(string(id))
	switch err := s.Validate(); {
	case x.s.Level() < model.SecretLevel:
		return reject(FailedPrecondition, "%v", levelError("a "+s.Kind.String(), model.SecretLevel, x.s.Level()))
	case err != nil:
		return invalid(err)
	case exists && c.MustBeNew:
		return reject(AlreadyExists, "%s %s exists already: `swarmnet %[1]s update` gives it a new content",
			s.Kind, s.Name).about(old).field("name")
	case !exists && c.MustExist:
		return reject(NotFound, "%s %s does not exist", s.Kind, s.Name).about(s)
	case !exists && len(s.Versions) == 0:
		return reject(InvalidArgument, "%s %s is empty: at least 1 byte is wanted", s.Kind, s.Name).field("data")
	case len(s.Versions) > 1, len(s.Versions) == 1 && !isNewID:
		return reject(InvalidArgument, "%q is not the id of one new version", id)
	case s.Kind == model.KindLogin:
		service, _, _ := strings.Cut(s.Name, "/")
		_, r := x.liveService(model.ServiceID(service))
		return r
	}
	return nil
}

// withNewest returns the versions with v as the newest. If one of them has the same content, it becomes the newest
// instead of v, so that its tasks are not replaced.
func withNewest(versions []model.SecretVersion, v model.SecretVersion) (out []model.SecretVersion) {
	for _, old := range versions {
		if old.Templated == v.Templated && bytes.Equal(old.Data, v.Data) {
			v = old
		} else {
			out = append(out, old)
		}
	}
	return append(out, v)
}

// serviceUpdates returns the services that get the newest version of a secret, with their new specs. It refuses a
// content that some service could not use, even if that service is not updated now.
func (c PutSecret) serviceUpdates(x *tx, secret model.Secret) (out []model.Service, _ *Rejection) {
	newest := secret.Newest()
	isOutdated := func(r model.SecretRef) bool { return r.Names(secret) && r.Version != newest.ID }
	for stored := range x.s.Shared().Services() {
		if stored.Removing || !slices.ContainsFunc(stored.Spec.Task.Secrets, isOutdated) {
			continue
		}
		v := *stored
		v.Spec.Task.Secrets = slices.Clone(v.Spec.Task.Secrets)
		for i, ref := range v.Spec.Task.Secrets {
			if !isOutdated(ref) {
				continue
			}
			if r := checkVariable(ref, newest, v.Spec.Name); r != nil {
				return nil, r.about(v)
			}
			v.Spec.Task.Secrets[i].Version = newest.ID
		}
		if !v.Spec.Mode.IsJob() && !HasLabel(v.Spec.Labels, c.ExceptLabels) {
			out = append(out, v)
		}
	}
	return out, nil
}

// checkSecrets refuses a service whose tasks could not get their secrets and configs.
func (x *tx) checkSecrets(s model.ServiceSpec) *Rejection {
	for _, ref := range s.Task.Secrets {
		secret, ok := x.s.SecretByName(ref.Kind, ref.Name)
		if !ok {
			return reject(NotFound, "%s %s does not exist", ref.Kind, ref.Name).
				about(model.Secret{Kind: ref.Kind, Name: ref.Name})
		}
		v, ok := secret.Version(ref.Version)
		if !ok {
			return reject(NotFound, "%s %s has no version %q any more", ref.Kind, ref.Name, ref.Version).about(secret)
		}
		if r := checkVariable(ref, v, s.Name); r != nil {
			return r
		}
	}
	return nil
}

// checkVariable refuses a content that does not fit into an environment variable, if ref asks for one.
func checkVariable(ref model.SecretRef, v model.SecretVersion, service string) *Rejection {
	if ref.Env == "" || len(v.Data) <= maxVariableSize && !slices.Contains(v.Data, 0) {
		return nil
	}
	return reject(InvalidArgument, "%s %s cannot be the variable %s of service %s: "+
		"that takes at most %d KiB, and no zero byte", ref.Kind, ref.Name, ref.Env, service, maxVariableSize>>10)
}

func (c RemoveSecret) apply(x *tx) *Rejection {
	v, ok := value(&x.s.secrets, string(c.ID))
	if !ok {
		return reject(NotFound, "secret %s does not exist", c.ID)
	}
	why, reason := "", wire.ReasonInUse
	u := x.s.UsersOf(v)
	services, runs := x.s.splitRuns(u.Specs)
	switch {
	case len(services) > 0:
		why = fmt.Sprintf("is in use by %s: take it away with `swarmnet service update --%s-rm %s`",
			describeServices(services), v.Kind, v.Name)
	case len(runs) > 0: // a run cannot be updated
		why = "is in use by " + runsWithAdvice(runs)
	case len(u.Previous) > 0 && !c.Force:
		why = fmt.Sprintf("is needed for a rollback of %s: --force gives that up", describeServices(u.Previous))
		reason = wire.ReasonNeedsForce
	case len(u.Tasks) > 0:
		why = fmt.Sprintf("is in use by tasks of %s that have not ended: try again later", describeServices(u.Tasks))
	default:
		remove[model.Secret](x, c.ID)
		return nil
	}
	return reject(FailedPrecondition, "%s %s %s", v.Kind, v.Name, why).because(reason).about(v)
}

func describeServices(names []string) string {
	if len(names) == 1 {
		return "service " + names[0]
	}
	return fmt.Sprintf("service %s and %d more", names[0], len(names)-1)
}

// runsWithAdvice describes runs, with the command that removes them. It names only a few, to keep the error short.
func runsWithAdvice(names []string) string {
	const mostNames = 10
	if len(names) == 1 {
		return fmt.Sprintf("run %s until a day after its end: `swarmnet service rm %[1]s` stops and removes it now",
			names[0])
	}
	first := names[:min(len(names), mostNames)]
	return fmt.Sprintf("%d runs until a day after their end: `swarmnet service rm %s` stops and removes %d of them now",
		len(names), strings.Join(first, " "), len(first))
}

func (PruneSecrets) apply(x *tx) *Rejection {
	unused := map[model.SecretID]bool{}
	for s := range x.s.Secrets() {
		for _, v := range s.Versions[:max(len(s.Versions)-1, 0)] {
			unused[v.ID] = true
		}
	}
	markUsed := func(t *model.TaskSpec) {
		for _, r := range t.Secrets {
			delete(unused, r.Version)
		}
	}
	for v := range x.s.Shared().Services() {
		if len(unused) == 0 {
			return nil
		}
		markUsed(&v.Spec.Task)
		if v.Previous != nil {
			markUsed(&v.Previous.Task)
		}
	}
	for t := range pointers(&x.s.tasks) {
		if len(unused) == 0 {
			return nil
		}
		if x.s.Shared().MayRun(t) {
			markUsed(&t.Spec)
		}
	}
	isUnused := func(v model.SecretVersion) bool { return unused[v.ID] }
	var pruned []model.Secret
	for s := range x.s.Secrets() {
		if slices.ContainsFunc(s.Versions, isUnused) {
			s.Versions = slices.DeleteFunc(slices.Clone(s.Versions), isUnused)
			pruned = append(pruned, s)
		}
	}
	for _, s := range pruned {
		putAsIs(x, s)
	}
	return nil
}

func (x *tx) removeLogins(service model.ServiceID) {
	var ids []string
	for _, id := range x.s.logins(service) {
		ids = append(ids, id)
	}
	for _, id := range ids {
		remove[model.Secret](x, id)
	}
}
