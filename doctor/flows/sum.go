package flows

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Sum adds up flows. The zero value is empty.
type Sum struct {
	flows     map[Key]figures
	gaps      []string
	truncated bool
}

// figures has the numbers of a flow. Its server counts the connections, and its client their outcomes.
type figures struct {
	count
	answered, resets, unanswered uint64
}

func (t figures) failures() uint64 { return t.resets + t.unanswered }

// Gap adds a line about missing connections, once.
func (s *Sum) Gap(line string) {
	if !slices.Contains(s.gaps, line) {
		s.gaps = append(s.gaps, line)
	}
}

func (s *Sum) add(k Key, c count) {
	t := figures{count: count{Last: c.Last}}
	switch k.Outcome {
	case Answered:
		t.answered = c.N
	case Reset:
		t.resets = c.N
	case Unanswered:
		t.unanswered = c.N
	}
	if k.Outcome == "" || k.To.Kind == Loopback {
		t.N = c.N
	}
	k.Outcome = ""
	s.merge(k, t)
}

func (s *Sum) merge(k Key, t figures) {
	if s.flows == nil {
		s.flows = map[Key]figures{}
	}
	old := s.flows[k]
	s.flows[k] = figures{
		count{old.N + t.N, max(old.Last, t.Last)},
		old.answered + t.answered, old.resets + t.resets, old.unanswered + t.unanswered,
	}
}

// Add adds the report of a node. The sum's size does not grow with the number of nodes.
func (s *Sum) Add(node string, r *pb.FlowReport) {
	party := func(p *pb.FlowParty) Party { return Party{p.GetKind(), p.GetName(), p.GetService(), p.GetNode()} }
	for _, f := range r.GetFlows() {
		from, to := party(f.GetFrom()), party(f.GetTo())
		k := Key{from, to, f.GetProtocol(), uint16(f.GetPort()), f.GetVerdict(), f.GetSource(), ""}
		c := count{f.GetConnections(), f.GetLast().AsTime().UnixNano()}
		s.merge(k, figures{c, f.GetAnswered(), f.GetResets(), f.GetUnanswered()})
	}
	for _, line := range r.GetGaps() {
		s.Gap("node " + node + ": " + line)
	}
	s.truncated = s.truncated || r.GetTruncated()
	if len(s.flows) > 4*MaxLimit {
		s.truncate(2 * MaxLimit)
	}
}

// truncate keeps n flows: first those within the cluster, among them first the failures, and then the largest.
func (s *Sum) truncate(n int) {
	if len(s.flows) <= n {
		return
	}
	type ranked struct {
		key   *Key
		class int
		count uint64
	}
	list := make([]ranked, 0, len(s.flows))
	for k, c := range s.flows {
		r := ranked{key: &k, count: max(c.N, c.answered+c.failures())}
		if k.From.Kind == Outside || k.To.Kind == Outside {
			r.class = 2
		} else if k.Verdict == Accepted && c.failures() == 0 {
			r.class = 1
		}
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b ranked) int {
		if order := cmp.Or(a.class-b.class, cmp.Compare(b.count, a.count)); order != 0 {
			return order
		}
		return a.key.compare(*b.key)
	})
	for _, r := range list[n:] {
		delete(s.flows, *r.key)
	}
	s.truncated = true
}

// Report returns as many flows as the query allows, ordered by name. Flows that only their client has counted are
// left out unless they have failures.
func (s *Sum) Report(q Query) *pb.FlowReport {
	maps.DeleteFunc(s.flows, func(k Key, t figures) bool { return t.N == 0 && t.failures() == 0 })
	return s.part(q)
}

// part is Report for one node, whose numbers will be added to those of others.
func (s *Sum) part(q Query) *pb.FlowReport {
	maps.DeleteFunc(s.flows, func(k Key, t figures) bool { return k.To.Kind == Loopback && t.failures() == 0 })
	s.truncate(q.limit)
	party := func(p Party) *pb.FlowParty {
		return &pb.FlowParty{Kind: p.Kind, Name: p.Name, Service: p.Service, Node: p.Node}
	}
	r := &pb.FlowReport{Gaps: slices.Sorted(slices.Values(s.gaps)), Truncated: s.truncated}
	for _, k := range slices.SortedFunc(maps.Keys(s.flows), Key.compare) {
		c := s.flows[k]
		r.Flows = append(r.Flows, &pb.Flow{
			From: party(k.From), To: party(k.To), Protocol: k.Protocol, Port: uint32(k.Port), Verdict: k.Verdict,
			Source: k.Source, Connections: c.N, Last: timestamppb.New(time.Unix(0, c.Last)),
			Answered: c.answered, Resets: c.resets, Unanswered: c.unanswered,
		})
	}
	return r
}
