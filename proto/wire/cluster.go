package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func ClusterSpecToProto(s model.ClusterSpec) *pb.ClusterSpec {
	return &pb.ClusterSpec{
		AddrPools: each(s.AddrPools, func(p model.AddrPool) *pb.AddrPool {
			return &pb.AddrPool{Base: prefixTo(p.Base), Size: uint32(max(p.Size, 0))}
		}),
		DataPathPort: uint32(s.DataPathPort), CertExpiry: durationTo(s.CertExpiry), HeartbeatPeriod: durationTo(s.HeartbeatPeriod),
		DownAfter: durationTo(s.DownAfter), AddressRest: durationTo(s.AddressRest), TaskHistory: s.TaskHistory,
		Encryption: encryptionTo(s.Encryption), MemoryBudget: s.MemoryBudget, BareImages: s.BareImages,
	}
}

func ClusterSpecFromProto(m *pb.ClusterSpec) (model.ClusterSpec, error) {
	return decode((*decoder).clusterSpec, m)
}

func (d *decoder) clusterSpec(m *pb.ClusterSpec) model.ClusterSpec {
	return model.ClusterSpec{
		AddrPools: each(m.GetAddrPools(), func(p *pb.AddrPool) model.AddrPool {
			return model.AddrPool{Base: d.prefix("addr_pool.base", p.GetBase()), Size: int(d.max("addr_pool.size", p.GetSize(), 128))}
		}),
		DataPathPort: d.port("data_path_port", m.GetDataPathPort()), CertExpiry: d.duration("cert_expiry", m.GetCertExpiry()),
		HeartbeatPeriod: d.duration("heartbeat_period", m.GetHeartbeatPeriod()), DownAfter: d.duration("down_after", m.GetDownAfter()),
		AddressRest: d.duration("address_rest", m.GetAddressRest()), TaskHistory: m.GetTaskHistory(),
		Encryption: d.encryption(m.GetEncryption()), MemoryBudget: m.GetMemoryBudget(), BareImages: m.GetBareImages(),
	}
}

func encryptionTo(e model.Encryption) *pb.Encryption {
	if e == (model.Encryption{}) {
		return nil
	}
	return &pb.Encryption{
		All: e.All, Port: uint32(e.Port), KeyLifetime: durationTo(e.KeyLifetime), KeyGeneration: e.KeyGeneration,
	}
}

func (d *decoder) encryption(m *pb.Encryption) model.Encryption {
	return model.Encryption{
		All: m.GetAll(), Port: d.port("encryption.port", m.GetPort()),
		KeyLifetime: d.duration("encryption.key_lifetime", m.GetKeyLifetime()), KeyGeneration: m.GetKeyGeneration(),
	}
}

func LimitedTokenToProto(t model.LimitedToken) *pb.LimitedToken {
	return &pb.LimitedToken{
		Id: t.ID, Role: RoleToProto(t.Role), SecretHash: octets(t.SecretHash), Digest: t.Digest,
		Created: timeTo(t.Created), Expires: timeTo(t.Expires), MaxUses: t.MaxUses, Uses: t.Uses,
	}
}

func LimitedTokenFromProto(m *pb.LimitedToken) (model.LimitedToken, error) {
	return decode((*decoder).limitedToken, m)
}

func (d *decoder) limitedToken(m *pb.LimitedToken) model.LimitedToken {
	return model.LimitedToken{
		ID: m.GetId(), Role: d.role(m.GetRole()), SecretHash: octets(m.GetSecretHash()), Digest: m.GetDigest(),
		Created: d.time("created", m.GetCreated()), Expires: d.time("expires", m.GetExpires()),
		MaxUses: m.GetMaxUses(), Uses: m.GetUses(),
	}
}

func gossipKeyTo(k model.GossipKey) *pb.GossipKey {
	return &pb.GossipKey{Id: k.ID, Key: octets(k.Key)}
}

func gossipKeyFrom(m *pb.GossipKey) model.GossipKey {
	return model.GossipKey{ID: m.GetId(), Key: octets(m.GetKey())}
}

// ClusterToProto converts a cluster with its secrets, for the log and snapshots. Use RedactedClusterToProto or
// ClusterViewToProto for all other purposes.
func ClusterToProto(c model.Cluster) *pb.Cluster {
	return &pb.Cluster{
		Id: string(c.ID), Meta: metaTo(c.Meta), Spec: ClusterSpecToProto(c.Spec),
		Autolock: c.Autolock, UnlockKeys: words(c.UnlockKeys),
		UnlistedCertsRevoked: c.UnlistedCertsRevoked,
		LimitedTokens:        each(c.LimitedTokens, LimitedTokenToProto), GossipKeyCreated: timeTo(c.GossipKeyCreated),
		Tokens: each(c.Tokens, func(t model.JoinToken) *pb.JoinToken {
			return &pb.JoinToken{Role: RoleToProto(t.Role), SecretHash: octets(t.SecretHash), Secret: t.Secret}
		}),
		GossipKeys: each(c.GossipKeys, gossipKeyTo),
		Ca:         CAToProto(c.CA),
		Epoch:      c.Epoch, FeatureLevel: c.FeatureLevel, SpecUpdated: c.SpecUpdated,
		Recovery: recoveryTo(c.Recovery), BudgetFloor: c.BudgetFloor, LastBackup: timeTo(c.LastBackup),
		AvoidsNodeNetworks: c.AvoidsNodeNetworks,
	}
}

// RedactedClusterToProto converts a cluster without its tokens, gossip keys, unlock keys and root key.
func RedactedClusterToProto(c model.Cluster) *pb.Cluster {
	c.Tokens, c.GossipKeys, c.CA.RootKey = nil, nil, nil
	c.UnlockKeys = nil
	c.LimitedTokens = nil
	return ClusterToProto(c)
}

func ClusterFromProto(m *pb.Cluster) (model.Cluster, error) { return decode((*decoder).cluster, m) }

func (d *decoder) cluster(m *pb.Cluster) model.Cluster {
	return model.Cluster{
		ID: model.ClusterID(m.GetId()), Meta: d.meta(m.GetMeta()), Spec: d.clusterSpec(m.GetSpec()),
		Autolock: m.GetAutolock(), UnlockKeys: words(m.GetUnlockKeys()),
		UnlistedCertsRevoked: m.GetUnlistedCertsRevoked(),
		LimitedTokens:        decodeEach(d, m.GetLimitedTokens(), (*decoder).limitedToken),
		GossipKeyCreated:     d.time("gossip_key_created", m.GetGossipKeyCreated()),
		Tokens: each(m.GetTokens(), func(t *pb.JoinToken) model.JoinToken {
			return model.JoinToken{Role: d.role(t.GetRole()), SecretHash: octets(t.GetSecretHash()), Secret: t.GetSecret()}
		}),
		GossipKeys: each(m.GetGossipKeys(), gossipKeyFrom),
		CA:         CAFromProto(m.GetCa()),
		Epoch:      m.GetEpoch(), FeatureLevel: m.GetFeatureLevel(), SpecUpdated: m.GetSpecUpdated(),
		Recovery: d.recovery(m.GetRecovery()), BudgetFloor: m.GetBudgetFloor(),
		LastBackup: d.time("last_backup", m.GetLastBackup()), AvoidsNodeNetworks: m.GetAvoidsNodeNetworks(),
	}
}

func ClusterViewToProto(v model.ClusterView) *pb.ClusterView {
	return &pb.ClusterView{
		Id: string(v.ID), Epoch: v.Epoch, DataPathPort: uint32(v.DataPathPort), GossipKeys: each(v.GossipKeys, gossipKeyTo),
		RootCert: octets(v.RootCert), Managers: words(v.Managers), FeatureLevel: v.FeatureLevel,
		AddressRest: durationTo(v.AddressRest), RootStage: v.RootStage, BareImages: v.BareImages,
		Attachable: each(v.Attachable, NetworkToProto),
		Encryption: encryptionTo(v.Encryption), EncryptedSubnets: each(v.EncryptedSubnets, prefixTo),
		Floating: each(v.Floating, FloatingAddressToProto), SwitchRevision: v.SwitchRevision,
	}
}

func ClusterViewFromProto(m *pb.ClusterView) (model.ClusterView, error) {
	return decode((*decoder).clusterView, m)
}

func (d *decoder) clusterView(m *pb.ClusterView) model.ClusterView {
	return model.ClusterView{
		ID: model.ClusterID(m.GetId()), Epoch: m.GetEpoch(), DataPathPort: d.port("data_path_port", m.GetDataPathPort()),
		GossipKeys: each(m.GetGossipKeys(), gossipKeyFrom), RootCert: octets(m.GetRootCert()), Managers: words(m.GetManagers()),
		FeatureLevel: m.GetFeatureLevel(), AddressRest: d.duration("address_rest", m.GetAddressRest()),
		Attachable: decodeEach(d, m.GetAttachable(), (*decoder).network), RootStage: m.GetRootStage(),
		Encryption: d.encryption(m.GetEncryption()), BareImages: m.GetBareImages(),
		EncryptedSubnets: each(m.GetEncryptedSubnets(), func(p *pb.Prefix) netip.Prefix {
			return d.prefix("encrypted_subnets", p)
		}),
		Floating: decodeEach(d, m.GetFloating(), (*decoder).floatingAddress), SwitchRevision: m.GetSwitchRevision(),
	}
}
