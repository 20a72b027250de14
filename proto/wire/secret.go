package wire

import (
	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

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
