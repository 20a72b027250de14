package wire

import (
	"encoding/json"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// SecretKindToProto converts a kind.
func SecretKindToProto(k model.SecretKind) pb.SecretKind { return enumTo[pb.SecretKind](k) }

// SecretKindFromProto converts the kind in a request, which cannot be that of logins.
func SecretKindFromProto(k pb.SecretKind) (model.SecretKind, error) {
	return decode(func(d *decoder, k pb.SecretKind) model.SecretKind {
		return enumFrom(d, "kind of secret", k, model.KindConfig)
	}, k)
}

// SecretToProto converts a secret with its contents.
func SecretToProto(s model.Secret) *pb.Secret {
	return &pb.Secret{
		Id: string(s.ID), Meta: metaTo(s.Meta), Kind: SecretKindToProto(s.Kind), Name: text(s.Name),
		Labels: labels(s.Labels),
		Versions: each(s.Versions, func(v model.SecretVersion) *pb.SecretVersion {
			return &pb.SecretVersion{
				Id: string(v.ID), CreatedAt: timeTo(v.CreatedAt), Data: v.Data, Templated: v.Templated,
			}
		}),
	}
}

// SecretFromProto converts a secret.
func SecretFromProto(m *pb.Secret) (model.Secret, error) { return decode((*decoder).secret, m) }

func (d *decoder) secret(m *pb.Secret) model.Secret {
	return model.Secret{
		ID: model.SecretID(m.GetId()), Meta: d.meta(m.GetMeta()), Name: m.GetName(), Labels: labels(m.GetLabels()),
		Kind: enumFrom(d, "kind of secret", m.GetKind(), model.KindLogin),
		Versions: each(m.GetVersions(), func(v *pb.SecretVersion) model.SecretVersion {
			return model.SecretVersion{
				ID: model.SecretID(v.GetId()), CreatedAt: d.time("created_at", v.GetCreatedAt()),
				Data: v.GetData(), Templated: v.GetTemplated(),
			}
		}),
	}
}

func secretRefTo(r model.SecretRef) *pb.SecretRef {
	return &pb.SecretRef{
		Kind: enumTo[pb.SecretKind](r.Kind), Name: r.Name, Version: string(r.Version), Target: r.Target, Env: r.Env,
		Uid: r.UID, Gid: r.GID, Mode: r.Mode,
	}
}

func (d *decoder) secretRef(m *pb.SecretRef) model.SecretRef {
	return model.SecretRef{
		Kind: enumFrom(d, "kind of secret", m.GetKind(), model.KindLogin), Name: m.GetName(),
		Version: model.SecretID(m.GetVersion()), Target: m.GetTarget(), Env: m.GetEnv(),
		UID: m.GetUid(), GID: m.GetGid(), Mode: m.GetMode(),
	}
}

func LoginToProto(l model.Login) *pb.RegistryLogin {
	return unlessZero(l, &pb.RegistryLogin{
		Registry: l.Registry, Username: l.Username, Password: l.Password, IdentityToken: l.IdentityToken,
	})
}

func LoginFromProto(m *pb.RegistryLogin) model.Login {
	return model.Login{
		Registry: m.GetRegistry(), Username: m.GetUsername(), Password: m.GetPassword(),
		IdentityToken: m.GetIdentityToken(),
	}
}

// LoginData returns the content of the version that stores a login.
func LoginData(m *pb.RegistryLogin) []byte {
	data, _ := json.Marshal(LoginFromProto(m)) // texts cannot fail
	return data
}

// LoginFromData is the inverse of LoginData. For other data it returns the zero value.
func LoginFromData(data []byte) (l model.Login) {
	_ = json.Unmarshal(data, &l)
	return l
}
