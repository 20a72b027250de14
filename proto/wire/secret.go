package wire

import (
	"encoding/json"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// SecretKindToProto converts a kind.
func SecretKindToProto(k swarmnet.SecretKind) pb.SecretKind { return enumTo[pb.SecretKind](k) }

// SecretKindFromProto converts the kind in a request, which cannot be that of logins.
func SecretKindFromProto(k pb.SecretKind) (swarmnet.SecretKind, error) {
	return decode(func(d *decoder, k pb.SecretKind) swarmnet.SecretKind {
		return enumFrom(d, "kind of secret", k, swarmnet.KindConfig)
	}, k)
}

// SecretToProto converts a secret with its contents.
func SecretToProto(s swarmnet.Secret) *pb.Secret {
	return &pb.Secret{
		Id: string(s.ID), Meta: metaTo(s.Meta), Kind: SecretKindToProto(s.Kind), Name: text(s.Name),
		Labels: labels(s.Labels),
		Versions: each(s.Versions, func(v swarmnet.SecretVersion) *pb.SecretVersion {
			return &pb.SecretVersion{
				Id: string(v.ID), CreatedAt: timeTo(v.CreatedAt), Data: v.Data, Templated: v.Templated,
			}
		}),
	}
}

// SecretFromProto converts a secret.
func SecretFromProto(m *pb.Secret) (swarmnet.Secret, error) { return decode((*decoder).secret, m) }

func (d *decoder) secret(m *pb.Secret) swarmnet.Secret {
	return swarmnet.Secret{
		ID: swarmnet.SecretID(m.GetId()), Meta: d.meta(m.GetMeta()), Name: m.GetName(), Labels: labels(m.GetLabels()),
		Kind: enumFrom(d, "kind of secret", m.GetKind(), swarmnet.KindLogin),
		Versions: each(m.GetVersions(), func(v *pb.SecretVersion) swarmnet.SecretVersion {
			return swarmnet.SecretVersion{
				ID: swarmnet.SecretID(v.GetId()), CreatedAt: d.time("created_at", v.GetCreatedAt()),
				Data: v.GetData(), Templated: v.GetTemplated(),
			}
		}),
	}
}

func secretRefTo(r swarmnet.SecretRef) *pb.SecretRef {
	return &pb.SecretRef{
		Kind: enumTo[pb.SecretKind](r.Kind), Name: r.Name, Version: string(r.Version), Target: r.Target, Env: r.Env,
		Uid: r.UID, Gid: r.GID, Mode: r.Mode,
	}
}

func (d *decoder) secretRef(m *pb.SecretRef) swarmnet.SecretRef {
	return swarmnet.SecretRef{
		Kind: enumFrom(d, "kind of secret", m.GetKind(), swarmnet.KindLogin), Name: m.GetName(),
		Version: swarmnet.SecretID(m.GetVersion()), Target: m.GetTarget(), Env: m.GetEnv(),
		UID: m.GetUid(), GID: m.GetGid(), Mode: m.GetMode(),
	}
}

func LoginToProto(l swarmnet.Login) *pb.RegistryLogin {
	return unlessZero(l, &pb.RegistryLogin{
		Registry: l.Registry, Username: l.Username, Password: l.Password, IdentityToken: l.IdentityToken,
	})
}

func LoginFromProto(m *pb.RegistryLogin) swarmnet.Login {
	return swarmnet.Login{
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
func LoginFromData(data []byte) (l swarmnet.Login) {
	_ = json.Unmarshal(data, &l)
	return l
}
