package floating

import (
	"bytes"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// Kind is the meaning of a Frame.
type Kind uint8

const (
	// Answer means that a host uses the address: its kernel has answered a probe, or it has announced the address.
	Answer Kind = iota
	// Ask is the probe of a candidate.
	Ask
	// Heartbeat is the probe of a holder. A second holder's kernel answers it.
	Heartbeat
	// Witness is a candidate's reply to a heartbeat. It proves to the holder that the LAN hears it.
	Witness
	// Probe is a probe that means nothing to other nodes.
	Probe
	// Announce tells all hosts the sender's MAC. Nodes hear it as an Answer.
	Announce
	// Dismiss is an announcement to a single host. A node's kernel then stops answering for the address.
	Dismiss
	// Query is a Probe from the sender's own address. A host that is about to take the address sees no rival in it.
	Query
)

// Frame is a message about a floating address, usually one of ARP or NDP.
type Frame struct {
	Kind Kind
	IP   netip.Addr
	From model.MAC
	To   model.MAC // zero: all hosts
	// Term is the term of a Heartbeat's sender, and Rank the rank of an Ask's.
	Term uint64
	Rank uint16
	// Offering and Witnessed describe the sender of a Heartbeat.
	Offering, Witnessed bool
	// Connected is set in a Witness whose sender reaches a manager or another node.
	Connected bool
	// Bare is set if an Ask, Heartbeat or Witness has an EtherType of its own. No kernel answers it, older versions do
	// not hear it, and some LANs filter it.
	Bare bool
	// Probing is set in a bare Ask that comes with a probe by ARP.
	Probing bool
}

// beats reports whether the sender of a heartbeat keeps the address against that of another. A witness counts more than
// the term, because a candidate that was cut off has claimed a higher term without any client.
func (f Frame) beats(o Frame) bool {
	switch {
	case f.Offering != o.Offering:
		return o.Offering
	case f.Witnessed != o.Witnessed:
		return f.Witnessed
	case f.Term != o.Term:
		return f.Term > o.Term
	}
	return lower(f.From, o.From)
}

func lower(a, b model.MAC) bool { return bytes.Compare(a[:], b[:]) < 0 }
