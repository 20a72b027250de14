package manager

import (
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// StoredLogin returns the newest login of the services that have a tag, in their spec or in that of their rollback. It
// returns the zero value if none has a login. The login must go nowhere but to its registry.
func (m *Manager) StoredLogin(ref model.ImageRef) model.Login {
	hasTag := func(spec *model.ServiceSpec) bool {
		if spec == nil {
			return false
		}
		has, err := model.ParseImage(spec.Task.Image())
		return err == nil && has.Short() == ref.Short()
	}
	view := m.View()
	var newest model.SecretVersion
	for s := range view.Shared().Services() {
		login, stored := view.SecretByName(model.KindLogin, model.LoginName(s.ID, ref.Registry))
		isNewer := stored && login.Newest().CreatedAt.After(newest.CreatedAt)
		if isNewer && (hasTag(&s.Spec) || hasTag(s.Previous)) {
			newest = login.Newest()
		}
	}
	return wire.LoginFromData(newest.Data)
}
