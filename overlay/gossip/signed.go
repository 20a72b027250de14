package gossip

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ErrMalformed means that a correct owner cannot have sent the batch. The batch is dropped.
var ErrMalformed = errors.New("malformed gossip batch")

// signingPrefix makes signatures of batches invalid for any other purpose, because plain Ed25519 has no context (RFC
// 8032).
const signingPrefix = "swarmnet gossip batch 1\x00"

// Signed is a batch with its owner's signature. It is immutable and relayed unchanged.
type Signed struct {
	Payload   []byte // the batch, encoded
	Signature []byte
	Batch     Batch // decoded from Payload
}

// Signer signs a message with the node's key.
type Signer func(message []byte) []byte

// Verifier reports whether sig is key's signature of message.
type Verifier func(key ed25519.PublicKey, message, sig []byte) bool

// VerifyEd25519 is the Verifier of RFC 8032. It returns false if the key has the wrong length.
func VerifyEd25519(key ed25519.PublicKey, message, sig []byte) bool {
	return len(key) == ed25519.PublicKeySize && ed25519.Verify(key, message, sig)
}

// SignEd25519 returns the Signer for a private key.
func SignEd25519(key ed25519.PrivateKey) Signer {
	return func(message []byte) []byte { return ed25519.Sign(key, message) }
}

func signedMessage(cluster model.ClusterID, payload []byte) []byte {
	m := make([]byte, 0, len(signingPrefix)+len(cluster)+1+len(payload))
	m = append(append(append(m, signingPrefix...), cluster...), 0)
	return append(m, payload...)
}

func sign(cluster model.ClusterID, s Signer, b Batch) *Signed {
	payload := encodeBatch(b)
	return &Signed{Payload: payload, Signature: s(signedMessage(cluster, payload)), Batch: b}
}

// ParseSigned decodes a batch and checks its form, but not its signature. payload must not be modified afterwards.
func ParseSigned(payload, signature []byte) (*Signed, error) {
	b, err := decodeBatch(payload)
	if err != nil {
		return nil, err
	}
	return &Signed{Payload: payload, Signature: signature, Batch: b}, nil
}

func encodeBatch(b Batch) []byte {
	m := &swarmnetv1.GossipBatch{Owner: string(b.Owner), Version: versionToProto(b.Version), From: b.From, To: b.To}
	m.Changes = make([]*swarmnetv1.GossipChange, len(b.Changes))
	for i, c := range b.Changes {
		m.Changes[i] = &swarmnetv1.GossipChange{
			Network: string(c.Key.Network), Table: swarmnetv1.GossipTable(c.Key.Kind), Key: c.Key.Name, Deleted: c.Deleted, Value: c.Value,
		}
	}
	out, err := proto.Marshal(m)
	if err != nil { // only possible if a string is not UTF-8: a given key that no node could decode
		return nil
	}
	return out
}

func decodeBatch(payload []byte) (Batch, error) {
	var m swarmnetv1.GossipBatch
	if err := proto.Unmarshal(payload, &m); err != nil {
		return Batch{}, fmt.Errorf("%w: %v", ErrMalformed, err)
	}
	b := Batch{Owner: model.NodeID(m.GetOwner()), Version: versionFromProto(m.GetVersion()), From: m.GetFrom(), To: m.GetTo()}
	n := uint64(len(m.GetChanges()))
	switch {
	case b.Owner == "" || len(b.Owner) > maxName:
		return Batch{}, fmt.Errorf("%w: owner %.64q", ErrMalformed, b.Owner)
	case b.To <= b.From, b.To-b.From < n, b.From > 0 && b.To-b.From != n:
		return Batch{}, fmt.Errorf("%w: %d changes from %d to %d", ErrMalformed, n, b.From, b.To)
	}
	b.Changes = make([]Change, n)
	rest := payload
	for i, c := range m.GetChanges() {
		k := RowKey{Network: model.NetworkID(c.GetNetwork()), Kind: Kind(c.GetTable()), Name: c.GetKey()}
		if !k.valid() || c.GetTable() > 255 || len(c.GetValue()) > maxValue || b.From == 0 && c.GetDeleted() {
			return Batch{}, fmt.Errorf("%w: row %d of %s", ErrMalformed, i, b.Owner)
		}
		// The payload is stored too. Values that share its memory halve the size of the tables in every node.
		value := c.GetValue()
		if start := bytes.Index(rest, value); len(value) > 0 && start >= 0 {
			end := start + len(value)
			value, rest = rest[start:end:end], rest[end:]
		}
		b.Changes[i] = Change{Key: k, Deleted: c.GetDeleted(), Value: value}
	}
	return b, nil
}

func versionToProto(v Version) *swarmnetv1.GossipVersion {
	return &swarmnetv1.GossipVersion{Epoch: v.Epoch, Start: v.Start}
}

func versionFromProto(v *swarmnetv1.GossipVersion) Version {
	return Version{Epoch: v.GetEpoch(), Start: v.GetStart()}
}
