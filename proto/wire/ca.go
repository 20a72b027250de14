package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// CAToProto converts an authority with its key.
func CAToProto(c model.CA) *pb.CertificateAuthority {
	return &pb.CertificateAuthority{
		RootCert: octets(c.RootCert), RootKey: octets(c.RootKey), Digest: c.Digest, Stage: c.Stage,
		Former: each(c.Former, func(f model.FormerRoot) *pb.FormerRoot {
			return &pb.FormerRoot{Cert: octets(f.Cert), Cross: octets(f.Cross)}
		}),
	}
}

func CAFromProto(m *pb.CertificateAuthority) model.CA {
	return model.CA{
		RootCert: octets(m.GetRootCert()), RootKey: octets(m.GetRootKey()), Digest: m.GetDigest(), Stage: m.GetStage(),
		Former: each(m.GetFormer(), func(f *pb.FormerRoot) model.FormerRoot {
			return model.FormerRoot{Cert: octets(f.GetCert()), Cross: octets(f.GetCross())}
		}),
	}
}
