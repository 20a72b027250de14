package swarmnet

import (
	"cmp"
	"net/netip"
	"time"
)

// AddrPool is a range of addresses from which networks get their subnets.
type AddrPool struct {
	Base netip.Prefix
	Size int // prefix length of these subnets
}

// ClusterSpec has the settings of a cluster.
type ClusterSpec struct {
	AddrPools       []AddrPool // used in order
	DataPathPort    uint16
	CertExpiry      time.Duration // lifetime of the nodes' certificates
	HeartbeatPeriod time.Duration
	// DownAfter is the time without a session after which a node's tasks are replaced.
	DownAfter time.Duration
	// AddressRest is the time after which a released address may be assigned again.
	AddressRest time.Duration
	// TaskHistory is the number of ended tasks that are kept for each slot.
	TaskHistory uint32
	Encryption  Encryption
	// MemoryBudget limits the bytes that the cluster's objects may need on a manager. If it is 0, the managers derive
	// the budget from their memory.
	MemoryBudget uint64 `json:",omitzero"`
}

// DefaultMemoryBudget is the least budget that the managers derive. It fits a manager with 512 MiB.
const DefaultMemoryBudget = 320 << 20 // bytes

// Budget returns MemoryBudget or, if that is 0, DefaultMemoryBudget.
func (s ClusterSpec) Budget() uint64 { return cmp.Or(s.MemoryBudget, DefaultMemoryBudget) }

// DefaultClusterSpec returns the default settings of `cluster init`.
func DefaultClusterSpec() ClusterSpec {
	return ClusterSpec{
		AddrPools:       []AddrPool{{Base: netip.MustParsePrefix("10.0.0.0/8"), Size: 24}},
		DataPathPort:    DefaultDataPathPort,
		CertExpiry:      90 * 24 * time.Hour,
		HeartbeatPeriod: time.Second,
		DownAfter:       4 * time.Second,
		AddressRest:     30 * time.Second,
		TaskHistory:     5,
	}
}

// JoinToken is the managers' record of the join token for a role.
type JoinToken struct {
	Role Role
	// SecretHash is the SHA-256 of the token's secret part. Join requests are checked against it.
	SecretHash []byte
	// Secret is the token's secret part, for `cluster join-token`. The managers encrypt their files.
	Secret string
}

// LimitedToken is the managers' record of a join token with an expiry, a number of uses, or both.
type LimitedToken struct {
	ID         string
	Role       Role
	SecretHash []byte // as in JoinToken; the secret itself is not stored
	Digest     string // CA.Digest at its creation
	Created    time.Time
	Expires    time.Time // zero: never
	MaxUses    uint32    // 0: any number
	Uses       uint32
}

// Ended returns the reason why no further node can join a cluster with the token, or "" if it is valid.
func (t LimitedToken) Ended(c Cluster, now time.Time) string {
	switch {
	case t.MaxUses != 0 && t.Uses >= t.MaxUses:
		return "used up"
	case !t.Expires.IsZero() && !now.Before(t.Expires):
		return "expired"
	case t.Digest != c.CA.Digest:
		return "of a former root"
	}
	return ""
}

// GossipKey is one key in the key ring of the gossip.
type GossipKey struct {
	ID  uint32
	Key []byte // 32 octets, AES-256
}

// CA is the certificate authority of a cluster.
type CA struct {
	RootCert []byte // PEM; the issuers of an external intermediate may follow
	RootKey  []byte // PEM; only managers have it
	Digest   string // digest of RootCert, as in join tokens
	// Stage increases at the beginning and at the end of each rotation.
	Stage uint32
	// Former are the roots that were replaced, oldest first.
	Former []FormerRoot
}

// Rotating reports whether a rotation is under way. The last of the former roots is valid until it ends.
func (c CA) Rotating() bool { return c.Stage%2 == 1 }

// Awaits reports whether a node is up and has yet to store the current stage. Other nodes catch up when they return.
func (c CA) Awaits(n Node) bool {
	return n.RootStage < c.Stage && n.Description.FeatureLevel >= RootRotationLevel &&
		(n.Status.State == NodeReady || n.Status.State == NodeDisconnected && n.Status.Awaited.IsZero())
}

// Missed returns the number of roots that are newer than that of a node.
func (c CA) Missed(n Node) int { return max(0, int(c.Stage+1)/2-int(n.RootStage+1)/2) }

// FormerRoot is a root certificate that a rotation has replaced.
type FormerRoot struct {
	Cert  []byte // DER
	Cross []byte // DER; certificate for the key of the next root, signed by this one
}

// Cluster describes the cluster itself. There is one such object.
type Cluster struct {
	ID     ClusterID
	Meta   Meta
	Spec   ClusterSpec
	Tokens []JoinToken // one for each role
	// LimitedTokens are further join tokens, oldest first.
	LimitedTokens []LimitedToken
	// GossipKeyCreated is the time at which the newest gossip key was created. If it is zero, a new key is due.
	GossipKeyCreated time.Time
	// GossipKeys are the valid keys. The first one encrypts outgoing messages.
	GossipKeys []GossipKey
	CA         CA
	// Autolock is set if a manager needs the unlock key after each start.
	Autolock bool
	// UnlockKeys are the last unlock keys, the newest first. Managers that were off may still use a former one.
	UnlockKeys []string
	// Epoch increases with each restore and each --force-new-cluster. Messages of an older epoch are refused.
	Epoch uint64
	// FeatureLevel is the highest feature level that all managers have supported at the same time. They may store data
	// of that level. 0 means level 1.
	FeatureLevel uint32
	// UnlistedCertsRevoked is set if admin certificates without a record are refused.
	UnlistedCertsRevoked bool
	// SpecUpdated is the revision in which Spec was last changed. It is 0 below feature level 2.
	SpecUpdated uint64
	// Recovery is nil if the cluster was not recovered at SlotLevel or above.
	Recovery *Recovery `json:",omitempty"`
	// BudgetFloor is the lower bound of the derived memory budget, in bytes. It covers what the cluster needed when it
	// reached MemoryLevel, and is 0 until then.
	BudgetFloor uint64 `json:",omitzero"`
	// LastBackup is the time at which the last backup was completed. It is zero if none is recorded.
	LastBackup time.Time `json:",omitzero"`
	// AvoidsNodeNetworks keeps automatic subnets out of the /16 around each private address of a node. It is set in
	// clusters that were created at LineLevel or later.
	AvoidsNodeNetworks bool `json:",omitzero"`
}

// Token returns the join token of a role.
func (c Cluster) Token(r Role) (JoinToken, bool) {
	for _, t := range c.Tokens {
		if t.Role == r {
			return t, true
		}
	}
	return JoinToken{}, false
}

// UnlockKey returns the key that seals the managers' keys on their disks, or "" if autolock is off.
func (c Cluster) UnlockKey() string {
	if !c.Autolock || len(c.UnlockKeys) == 0 {
		return ""
	}
	return c.UnlockKeys[0]
}
