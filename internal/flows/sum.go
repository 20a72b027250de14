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
	flows     map[Key]count
	gaps      []string
	truncated bool
}

// Gap adds a line about missing connections, once.
func (s *Sum) Gap(line string) {
	if !slices.Contains(s.gaps, line) {
		s.gaps = append(s.gaps, line)
	}
}

func (s *Sum) add(k Key, c count) {
	if s.flows == nil {
		s.flows = map[Key]count{}
	}
	old := s.flows[k]
	s.flows[k] = count{old.N + c.N, max(old.Last, c.Last)}
}

// Add adds the report of a node. The sum's size does not grow with the number of nodes.
func (s *Sum) Add(node string, r *pb.FlowReport) {
	party := func(p *pb.FlowParty) Party { return Party{p.GetKind(), p.GetName(), p.GetService(), p.GetNode()} }
	for _, f := range r.GetFlows() {
		from, to := party(f.GetFrom()), party(f.GetTo())
		k := Key{from, to, f.GetProtocol(), uint16(f.GetPort()), f.GetVerdict(), f.GetSource()}
		s.add(k, count{f.GetConnections(), f.GetLast().AsTime().UnixNano()})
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
		r := ranked{key: &k, count: c.N}
		if k.From.Kind == Outside || k.To.Kind == Outside {
			r.class = 2
		} else if k.Verdict == Accepted {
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

// Report returns as many flows as the query allows, ordered by name.
func (s *Sum) Report(q Query) *pb.FlowReport {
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
		})
	}
	return r
}
