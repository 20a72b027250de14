// Package flows turns the kernel's counters of connections into flows between named parties. It is pure. Package
// flows/kernel has the counters, and agent/flowloop reads them into a History. docs/operate/flows.md is the
// manual.
package flows

import (
	"cmp"
	"time"
)

// IdleAfter is the time without a connection after which a counter makes room for others.
const IdleAfter = 5 * time.Minute

// Kinds of a Party.
const (
	Service  = "service"
	Task     = "task"
	Sandbox  = "sandbox"
	Node     = "node"
	Outside  = "outside"
	Loopback = "loopback" // the client's own
)

// Verdicts of a flow.
const (
	Accepted   = "accepted"
	Refused    = "refused"
	NoBackend  = "no-backend"
	Unresolved = "unresolved" // the flow counts lookups of a name
)

// Party is one end of a flow. See FlowParty in flows.proto.
type Party struct{ Kind, Name, Service, Node string }

// Others stands for the addresses that a full set or a full History had no room for.
var Others = Party{Kind: Outside, Name: "(others)"}

// group returns the party that stands for all tasks of p's service, or for all outside addresses.
func (p Party) group() Party {
	switch {
	case p.Service != "":
		return Party{Kind: Service, Name: p.Service, Service: p.Service}
	case p.Kind == Outside:
		return Party{Kind: Outside, Name: Outside}
	}
	return p
}

func (p Party) compare(q Party) int {
	return cmp.Or(cmp.Compare(p.Name, q.Name), cmp.Compare(p.Kind, q.Kind), cmp.Compare(p.Node, q.Node))
}

// Key identifies a flow. See Flow in flows.proto.
type Key struct {
	From, To Party
	Protocol string
	Port     uint16
	Verdict  string
	Source   string
	// Outcome is set if the client has counted how its connections ended.
	Outcome string
}

func (k Key) compare(l Key) int {
	return cmp.Or(k.From.compare(l.From), k.To.compare(l.To), cmp.Compare(k.Port, l.Port),
		cmp.Compare(k.Protocol, l.Protocol), cmp.Compare(k.Verdict, l.Verdict), cmp.Compare(k.Source, l.Source))
}
