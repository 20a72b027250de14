package gossip

import (
	"cmp"
	"fmt"
	"unicode/utf8"

	"github.com/swarmnet/swarmnet/model"
)

// Kind is the kind of object that a row describes.
type Kind uint8

const (
	EndpointKind  Kind = iota + 1 // Name is an endpoint id; the value is an EndpointState
	PeerKind                      // Name is a node id
	alarmKind                     // see alarm.go
	floatingKind                  // see floating.go
	complaintKind                 // see complaint.go
	sightingKind                  // see sighting.go
	TablesKind                    // see tables.go
)

// RowKey identifies a row of an owner.
type RowKey struct {
	Network model.NetworkID
	Kind    Kind
	Name    string
}

func (k RowKey) compare(o RowKey) int {
	return cmp.Or(cmp.Compare(k.Network, o.Network), cmp.Compare(k.Kind, o.Kind), cmp.Compare(k.Name, o.Name))
}

// Maximum sizes of a row's fields, in octets.
const (
	maxName  = 64
	maxValue = 1024
)

// valid reports whether the key can be encoded: protobuf strings must be UTF-8.
func (k RowKey) valid() bool {
	return k.Kind != 0 && len(k.Network) <= maxName && len(k.Name) <= maxName && utf8.ValidString(string(k.Network)) && utf8.ValidString(k.Name)
}

// Change sets or deletes a row. Each change has its own sequence number.
type Change struct {
	Key     RowKey
	Deleted bool
	Value   []byte
}

// Version orders the starts of an owner. Epoch is assigned by Raft at the agent's start. Start distinguishes starts
// within an epoch, because an agent can also start while no manager is there to assign one. No two starts of an owner
// may have the same version. They need not be in order, because an owner that receives a batch of an earlier start
// takes a higher version.
type Version struct {
	Epoch, Start uint64
}

func (v Version) compare(o Version) int {
	return cmp.Or(cmp.Compare(v.Epoch, o.Epoch), cmp.Compare(v.Start, o.Start))
}

// Head identifies the stored state of an owner, which has no gaps up to this point.
type Head struct {
	Version Version
	Seq     uint64
}

// Compare orders two heads of one owner. The greater one is newer.
func (h Head) Compare(o Head) int {
	return cmp.Or(h.Version.compare(o.Version), cmp.Compare(h.Seq, o.Seq))
}

func (h Head) String() string {
	return fmt.Sprintf("%d.%d/%d", h.Version.Epoch, h.Version.Start, h.Seq)
}

// OwnerHead is the head of an owner.
type OwnerHead struct {
	Owner model.NodeID
	Head  Head
}

// Batch is the unit that an owner signs: its changes after From, up to To. If From is 0, the batch has the owner's
// whole state at To, and rows that are absent have been deleted. So a deletion is only stored until the owner's next
// whole state.
type Batch struct {
	Owner    model.NodeID
	Version  Version
	From, To uint64
	Changes  []Change
}

func (b Batch) head() Head { return Head{Version: b.Version, Seq: b.To} }
