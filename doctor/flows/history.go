package flows

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/tally"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ReadEvery is the longest time between two readings of a running daemon, and so the precision of a History.
const ReadEvery = time.Minute

// A History with so many flows names no further outside addresses, names no further tasks, and takes no further flows.
const (
	maxWithAddresses = 10_000
	maxWithTasks     = 20_000
	maxFlows         = 25_000
)

// lostKey has the connections that there was no room for.
var lostKey = Key{Verdict: "lost"}

// History has the connections of one node within the Window. The fields are exported for storing.
type History struct {
	// Outcomes has the keys with an Outcome, and Flows the others.
	Flows, Outcomes table
	Targets         map[model.TaskID]map[netip.AddrPort]*target
	// Readings has the last reading of each sandbox, and that of the host under "".
	Readings map[model.TaskID]reading
	// Cursor grows with each reading. It is the reading's time in nanoseconds, unless the clock has gone back.
	Cursor int64

	probes []probe
}

// table has the increases of flows, the oldest first.
type table map[Key][]increase

// increase has the connections of a flow between two readings. The times are in nanoseconds.
type increase struct {
	After, Cursor, Last int64
	Count               uint64
}

type reading struct {
	Cursor int64
	Counts map[string]count // by Counter.ID
}

type count struct {
	N    uint64
	Last int64
}

// NewHistory returns an empty History.
func NewHistory() *History {
	return &History{
		Flows: table{}, Outcomes: table{}, Readings: map[model.TaskID]reading{},
		Targets: map[model.TaskID]map[netip.AddrPort]*target{},
	}
}

// Read adds the connections since the last reading of a sandbox, and passes them to added. A counter that is missing
// keeps its last value, because the kernel may leave it out of one reading.
func (h *History) Read(sandbox model.TaskID, list []tally.Counter, n *Names, now time.Time, added func(Key, uint64)) {
	h.Cursor = max(h.Cursor+1, now.UnixNano())
	r := h.Readings[sandbox]
	if r.Counts == nil {
		r.Counts = map[string]count{}
	}
	r.Cursor = cmp.Or(r.Cursor, h.Readings[""].Cursor, h.Cursor) // a new sandbox is younger than the host's reading
	add := func(to table, k Key, c count) {
		if c.N > 0 {
			added(k, c.N)
			k = to.fit(k)
			to[k] = append(to[k], increase{r.Cursor, h.Cursor, c.Last, c.N})
		}
	}
	list = r.increases(list)
	for _, c := range list {
		if k, ok := n.Key(sandbox, c); ok {
			add(h.Flows, k, count{c.Count, c.Last.UnixNano()})
		}
	}
	h.readOutcomes(sandbox, list, n, now, func(k Key, c count) { add(h.Outcomes, k, c) })
	maps.DeleteFunc(r.Counts, func(_ string, c count) bool { return c.Last < now.Add(-tally.Window).UnixNano() })
	h.Readings[sandbox] = reading{h.Cursor, r.Counts}
}

// increases stores the values of counters, and returns those that have grown, with the difference as their Count.
func (r reading) increases(list []tally.Counter) (out []tally.Counter) {
	for _, c := range list {
		old := r.Counts[c.ID]
		if c.Place != tally.Resolver {
			r.Counts[c.ID] = count{c.Count, c.Last.UnixNano()}
		}
		if old.N <= c.Count { // otherwise it has begun anew
			c.Count -= old.N
		}
		if c.Count > 0 {
			out = append(out, c)
		}
	}
	return out
}

// Deleted records that a counter of a sandbox will begin at zero.
func (h *History) Deleted(sandbox model.TaskID, id string) { delete(h.Readings[sandbox].Counts, id) }

// fit returns k with as much detail as there is room for.
func (t table) fit(k Key) Key {
	lacksRoom := func(limit int) bool { return len(t) >= limit && t[k] == nil }
	if k.From.Kind == Outside && lacksRoom(maxWithAddresses) {
		k.From, k.Source = Others, ""
	}
	if k.To.Kind == Outside && lacksRoom(maxWithAddresses) {
		k.To, k.Source = Others, ""
	}
	if lacksRoom(maxWithTasks) {
		for _, p := range []*Party{&k.From, &k.To} {
			if p.Service != "" {
				*p = p.group()
			}
		}
	}
	if lacksRoom(maxFlows) {
		return lostKey
	}
	return k
}

// Expire drops the connections before the Window, and joins the increases within each ReadEvery. The newest stay
// apart, because a cursor may lie between them.
func (h *History) Expire(now time.Time) {
	begin, recent := now.Add(-tally.Window).UnixNano(), now.Add(-ReadEvery).UnixNano()
	h.Flows.expire(begin, recent)
	h.Outcomes.expire(begin, recent)
	h.expireTargets(now)
	maps.DeleteFunc(h.Readings, func(_ model.TaskID, r reading) bool { return r.Cursor < begin })
}

func (t table) expire(begin, recent int64) {
	for k, list := range t {
		kept := list[:0]
		for _, in := range list {
			switch i := len(kept) - 1; {
			case in.Last < begin:
			case i >= 0 && in.Cursor < recent && in.Cursor-kept[i].After <= int64(ReadEvery):
				kept[i] = increase{kept[i].After, in.Cursor, max(kept[i].Last, in.Last), kept[i].Count + in.Count}
			default:
				kept = append(kept, in)
			}
		}
		if len(kept) == 0 {
			delete(t, k)
		} else if len(kept) < len(list) {
			t[k] = slices.Clone(kept)
		}
	}
}

// Report returns the flows of a query that were read after a cursor.
func (h *History) Report(q Query, cursor int64, now time.Time) *pb.FlowReport {
	var sum Sum
	begin := now.Add(-q.since).UnixNano()
	earliest := begin
	withIsolation := h.isolatedFlows(q.Subnets)
	add := func(k Key, list []increase) {
		k = withIsolation(k)
		if k != lostKey && !q.matches(k) {
			return
		}
		var c count
		for _, in := range list {
			if in.Cursor > cursor && in.Last >= begin {
				c, earliest = count{c.N + in.Count, max(c.Last, in.Last)}, min(earliest, in.After)
			}
		}
		switch {
		case c.N == 0:
		case k == lostKey:
			sum.Gap("some connections were not counted, because there were too many different ones")
		default:
			if !q.byService && (k.From == Others || k.To == Others) {
				sum.Gap("there were too many addresses to name all; the rest is shown as " + Others.Name)
			}
			sum.add(q.group(k), c)
		}
	}
	for k, list := range h.Flows {
		add(k, list)
	}
	if q.Outcomes && !q.bySource { // only the server knows the source
		for k, list := range h.Outcomes {
			add(k, list)
		}
	}
	if early := time.Duration(begin - earliest); early > 2*ReadEvery && cursor == 0 {
		sum.Gap(fmt.Sprintf("the daemon was stopped, so the numbers may include connections of %.0f earlier minutes",
			early.Minutes()))
	}
	return sum.part(q)
}
