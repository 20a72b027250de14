package model

import (
	"cmp"
	"fmt"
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
	// BareImages is a former setting, which only nodes below feature level 11 read. Snapshots are hashed with it.
	BareImages bool `json:",omitzero"`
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
	// reached feature level 5, and is 0 until then.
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

// AdminRole determines the methods that the holder of an admin certificate may call. Each role includes the lower ones.
type AdminRole uint8

const (
	AdminReadOnly AdminRole = iota // lists and inspects
	AdminOperator                  // also changes services and networks
	AdminFull                      // may do everything
)

var adminRoleNames = enum{"read-only", "operator", "admin"}

func (v AdminRole) String() string { return adminRoleNames.name(int(v)) }

func ParseAdminRole(s string) (AdminRole, error) {
	return parseEnum[AdminRole](adminRoleNames, "role", s)
}

// These are the defaults of an admin certificate.
const (
	DefaultAdminName       = "admin"
	DefaultAdminCertExpiry = 90 * 24 * time.Hour
)

// UnlistedCert stands for the id of all admin certificates that were issued without a record.
const UnlistedCert = "unlisted"

// Hidden stands for a value that may be a secret, in events and in answers to the role read-only.
const Hidden = "(hidden)"

// AdminCert is the managers' record of the certificate of a user or a program.
type AdminCert struct {
	ID       string
	Meta     Meta
	Name     string // of the holder, who may have several certificates
	Role     AdminRole
	Scope    *StackScope `json:",omitempty"` // with it, Role is AdminReadOnly
	Expires  time.Time
	Revoked  bool
	IssuedBy string // the actor, as in events
	Root     string // digest of the root certificate that it depends on
}

func (c AdminCert) String() string {
	return fmt.Sprintf("admin-cert %s role=%s expires=%s", c.Name, c.Rights().RoleName(), c.Expires.UTC().Format(time.RFC3339))
}

// Rights returns what the holder may do.
func (c AdminCert) Rights() AdminRights { return AdminRights{c.Role, c.Scope} }

// AdminRights are those of a role, and the control of some stacks.
type AdminRights struct {
	Role  AdminRole
	Scope *StackScope // nil if the role is all
}

// StackRole is the name that users see in place of the role of a certificate with a scope.
const StackRole = "stack"

// RoleName returns the name of the role, or StackRole.
func (r AdminRights) RoleName() string {
	if r.Scope != nil {
		return StackRole
	}
	return r.Role.String()
}

// ValidateAdminName checks the name of the holder of an admin certificate. X.509 limits its length.
func ValidateAdminName(name string) error {
	if !spelled(name, letters+digits, "_.-@+", 64) {
		return fmt.Errorf("%.80q is not a name for a certificate: expected a letter or digit, then also _ . - @ and "+
			"+, 64 at most", name)
	}
	return nil
}

const (
	// DefaultEncryptionPort is the default UDP port of WireGuard between nodes.
	DefaultEncryptionPort uint16 = 51820
	// DefaultKeyLifetime is the default time after which WireGuard keys and the gossip key are replaced.
	DefaultKeyLifetime = 12 * time.Hour

	// OptionEncrypted is Docker's way to set NetworkSpec.Encrypted. It is not stored among the options.
	OptionEncrypted = "encrypted"

	// PartEncryption is the part of a node's desired state with the tunnel of encrypted networks.
	PartEncryption = "encryption"
)

// Encryption has a cluster's settings for encrypted networks.
type Encryption struct {
	All         bool          // every overlay network is encrypted, regardless of its spec
	Port        uint16        // 0: DefaultEncryptionPort
	KeyLifetime time.Duration // 0: DefaultKeyLifetime
	// KeyGeneration makes every node replace its key when it changes. The removal of a node increases it.
	KeyGeneration uint64
}

// WithDefaults returns the settings with defaults in place of zero values.
func (e Encryption) WithDefaults() Encryption {
	e.Port, e.KeyLifetime = cmp.Or(e.Port, DefaultEncryptionPort), cmp.Or(e.KeyLifetime, DefaultKeyLifetime)
	return e
}

// Validate checks the settings of a cluster with this data path port.
func (e Encryption) Validate(dataPathPort uint16) error {
	e = e.WithDefaults()
	switch {
	case e.Port < 1024:
		return fmt.Errorf("encryption port %d is not possible: expected a port from 1024 to 65535", e.Port)
	case e.Port == dataPathPort:
		return fmt.Errorf("encryption port %d is the data path port: choose another encryption port", e.Port)
	case e.KeyLifetime < time.Minute:
		return fmt.Errorf("the lifetime of encryption keys is %s: at least 1m0s is needed", e.KeyLifetime)
	}
	return nil
}

// CanEncrypt reports whether the node can take part in encrypted networks.
func (d NodeDescription) CanEncrypt() bool { return len(d.WireGuardPubKey) == 32 }

// WireGuardOverhead returns the octets of WireGuard's IP, UDP and own headers: 60 over IPv4 and 80 over IPv6.
func WireGuardOverhead(vtep netip.Addr) int { return VXLANOverhead(vtep) + 10 }

// TunnelMTU returns the size of the largest packet that WireGuard carries over a path. It is a multiple of 16, because
// WireGuard pads packets to that.
func TunnelMTU(vtep netip.Addr, pathMTU int) int { return (pathMTU - WireGuardOverhead(vtep)) &^ 15 }

// EncryptedMTU returns the MTU of an encrypted network on a path. Inside the tunnel, VXLAN always uses IPv4.
func EncryptedMTU(vtep netip.Addr, pathMTU int) int {
	return max(TunnelMTU(vtep, pathMTU)-VXLANOverhead(netip.IPv4Unspecified()), 0)
}

// Recovery describes the last restore or --force-new-cluster of a cluster. Its state may lack addresses that are in
// use, so each node reports those that it knows.
type Recovery struct {
	// Revision is the one in which the recovery was made. Objects that were created before come from the copy.
	Revision uint64
	// Due is the time from which addresses are given out even if reports are missing.
	Due time.Time
	// Nodes have not reported yet, and Networks were in no report yet.
	Nodes    []NodeID
	Networks []NetworkID
	// Former are the managers before the recovery. They are told of it, even after their nodes were removed.
	Former []FormerManager
}

// FormerManager is a node that was a manager before a Recovery.
type FormerManager struct {
	Node NodeID
	Addr string // HOST:PORT
}

// AddressUse is a node's report after a Recovery. It comes from the node's last assignments.
type AddressUse struct {
	// Sandboxes are the node's standalone tasks.
	Sandboxes []Task
	// Endpoints are those of the node's tasks and sandboxes.
	Endpoints []Endpoint
	// Networks has each network that the node knows, with the addresses that other nodes use on it.
	Networks []NetworkAttachment
	// Grace is the longest time that a task of the node may need to stop.
	Grace time.Duration
	// Running are the running tasks of services on the node. Their specs have only the image, mounts and NodeLoss.
	Running []Task
}
