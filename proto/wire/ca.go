package wire

import (
	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// CAToProto converts an authority with its key.
func CAToProto(c swarmnet.CA) *pb.CertificateAuthority {
	return &pb.CertificateAuthority{
		RootCert: octets(c.RootCert), RootKey: octets(c.RootKey), Digest: c.Digest, Stage: c.Stage,
		Former: each(c.Former, func(f swarmnet.FormerRoot) *pb.FormerRoot {
			return &pb.FormerRoot{Cert: octets(f.Cert), Cross: octets(f.Cross)}
		}),
	}
}

func CAFromProto(m *pb.CertificateAuthority) swarmnet.CA {
	return swarmnet.CA{
		RootCert: octets(m.GetRootCert()), RootKey: octets(m.GetRootKey()), Digest: m.GetDigest(), Stage: m.GetStage(),
		Former: each(m.GetFormer(), func(f *pb.FormerRoot) swarmnet.FormerRoot {
			return swarmnet.FormerRoot{Cert: octets(f.GetCert()), Cross: octets(f.GetCross())}
		}),
	}
}
