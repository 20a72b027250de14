package model

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// FloatingID identifies a floating address.
type FloatingID string

// FloatingSpec has the user's settings of a floating address.
type FloatingSpec struct {
	Name   string
	Labels map[string]string
	// IPs has at most one address of each family. They move together, and cannot be changed.
	IPs []netip.Addr
	// Constraints are conditions on the nodes that may hold it. See ParseConstraint.
	Constraints []string
	// Interface is the link that gets the addresses. If it is empty, that is the link in whose subnets they lie.
	Interface string
	// Routed is set if a provider routes the addresses to the node whose hook asks for that. It cannot be changed.
	Routed bool `json:",omitzero"`
}

// FloatingAddress is an address of the nodes' LAN for which one node answers at a time, its holder. The nodes choose
// the holder among themselves, so it also moves while there is no manager. For a routed one, the managers choose.
type FloatingAddress struct {
	ID    FloatingID
	Meta  Meta
	Spec  FloatingSpec
	Move  FloatingMove  `json:",omitzero"`
	Grant FloatingGrant `json:",omitzero"`
	// Reports are those of the nodes that hold, claim or fail to take it, the newest last. Agents do not get them.
	Reports []FloatingReport
}

// FloatingMove is the last request to move a floating address. The nodes act once on each Number.
type FloatingMove struct {
	Number uint64
	From   NodeID    // the holder at the time of the request
	To     NodeID    // empty: any node but From
	At     time.Time // of the request
}

// FloatingGrant allows one node to run its hook for a routed address.
type FloatingGrant struct {
	Number uint64
	Node   NodeID // empty: no node has claimed the address yet
	Done   bool   // the hook has succeeded, so other nodes release the address
}

// FloatingClaim is a node's offer to hold a routed address.
type FloatingClaim struct {
	Grant    uint64 // the Number of the last grant that the node has taken into account
	Strength uint32 // the strongest claim wins; 0: the node cannot take the address
	Done     bool   // the node has that grant, and its hook has succeeded
}

// WeakestClaim is the Strength of a node whose hook has failed lately, or whose fitness is unknown.
const WeakestClaim = 1

// FloatingReport says that a node holds a floating address, or why it cannot take it.
type FloatingReport struct {
	Address   FloatingID
	Interface string // the link that has the addresses; empty if the node does not hold them
	Problem   string
	Claim     FloatingClaim `json:",omitzero"`
	// The managers set the other fields.
	Node     NodeID
	NodeName string
	Since    time.Time
}

// ReportOf returns the report of a node.
func (a FloatingAddress) ReportOf(node NodeID) (FloatingReport, bool) {
	for _, r := range a.Reports {
		if r.Node == node {
			return r, true
		}
	}
	return FloatingReport{}, false
}

// Holder returns the report of the node that holds the address: the one with the grant, or else the newest.
func (a FloatingAddress) Holder() (FloatingReport, bool) {
	if r, _ := a.ReportOf(a.Grant.Node); a.Grant.Done && r.Interface != "" {
		return r, true
	}
	for _, r := range slices.Backward(a.Reports) {
		if r.Interface != "" {
			return r, true
		}
	}
	return FloatingReport{}, false
}

// Admits reports whether a node is active and meets the constraints.
func (s FloatingSpec) Admits(n Node) bool {
	return n.Spec.Availability == AvailabilityActive && s.Matches(n)
}

// Matches reports whether a node meets the constraints. An outbound-only node needs some, because homes often have
// the same subnet, and each would hold the address.
func (s FloatingSpec) Matches(n Node) bool {
	return (!n.Description.OutboundOnly || len(s.Constraints) > 0) && Placement{Constraints: s.Constraints}.Matcher()(n)
}

// Validate checks the spec without knowledge of other objects.
func (s FloatingSpec) Validate() error {
	if err := checkName("floating IP", s.Name, 63, true); err != nil {
		return err
	}
	if err := checkLabels(s.Labels); err != nil {
		return err
	}
	for _, ip := range s.IPs {
		if !ip.IsGlobalUnicast() || ip.Is4In6() || ip.Zone() != "" {
			return fmt.Errorf("%s cannot float: expected a free unicast address of the nodes' LAN", ip)
		}
	}
	switch {
	case len(s.IPs) == 0:
		return errors.New("a floating IP needs an IP address")
	case len(s.IPs) > 2 || len(s.IPs) == 2 && s.IPs[0].Is6() == s.IPs[1].Is6():
		return errors.New("a floating IP has at most one IP address of each family: create another for the rest")
	case len(s.Interface) > 15 || strings.ContainsFunc(s.Interface, func(r rune) bool {
		return r <= ' ' || r > '~' || r == '/' || r == ':'
	}):
		return fmt.Errorf("%.40q is not the name of an interface, such as eth0", s.Interface)
	}
	for _, c := range s.Constraints {
		if IsIPConstraint(c) { // only services have this key
			return unknownKey(c, ipKey)
		}
		if _, err := parseConstraint(c, strings.TrimSpace); err != nil {
			return err
		}
	}
	return nil
}

func (a FloatingAddress) String() string {
	s := "address " + a.Spec.Name
	for _, ip := range a.Spec.IPs {
		s += " ip=" + ip.String()
	}
	if r, ok := a.Holder(); ok {
		s += " holder=" + r.NodeName
	}
	return s
}

// Problem returns what is wrong with a floating address, or "".
func (a FloatingAddress) Problem() string {
	r, held := a.Holder()
	if !held && len(a.Reports) == 0 {
		if a.Spec.Routed {
			return "no active node meets its constraints, and has a floating-hook and a link for it"
		}
		return "no active node meets its constraints and has a link for it"
	}
	if !held {
		r = a.Reports[len(a.Reports)-1]
	}
	for _, r := range append([]FloatingReport{r}, a.Reports...) {
		if r.Problem != "" {
			return r.NodeName + ": " + r.Problem
		}
	}
	if r, ok := a.ReportOf(a.Grant.Node); ok && !held {
		return r.NodeName + ": its floating-hook has not finished yet"
	}
	return ""
}
