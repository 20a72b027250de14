package flows

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/tally"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

var client = netip.MustParseAddr("10.0.1.3")

// node has the task db.1.db, and its own clock.
type node struct {
	*testing.T
	*History
	names *Names
	log   changes.Log
	now   time.Time
}

func newNode(t *testing.T) *node {
	n := &node{T: t, History: NewHistory(), names: NewNames(), now: time.Unix(1e9, 0)}
	n.assign("web", n.now)
	n.read()
	return n
}

func (n *node) pass(d time.Duration) time.Time { n.now = n.now.Add(d); return n.now }

// assign gives the address client to a task of a service, or to none.
func (n *node) assign(service string, created time.Time) bool {
	set := model.EmptyAssignmentSet()
	set.Tasks["db"] = model.Task{ID: "db", Service: "db", ServiceName: "db", Slot: 1}
	for name, a := range map[string]netip.Addr{"db": client.Prev(), service: client} {
		ep := model.Endpoint{
			ID: model.EndpointID(name), Task: model.TaskID(name), Network: "app",
			Addrs: []netip.Prefix{netip.PrefixFrom(a, 24)}, Meta: model.Meta{CreatedAt: created},
		}
		if name != "" {
			set.Endpoints[ep.ID] = model.PeerEndpoint{Endpoint: ep, TaskName: name + ".1." + name}
		}
	}
	return n.names.Step(n.log.Next(set, gossip.View{}), n.now)
}

func from(a netip.Addr, count int, last time.Time) tally.Counter {
	return tally.Counter{ID: a.String(), Peer: a, Protocol: "tcp", Port: 80, Count: uint64(count), Last: last}
}

func (n *node) read(list ...tally.Counter) {
	n.Read("db", list, n.names, n.now, func(Key, uint64) {})
	n.Expire(n.now)
	n.names.Expire(n.now)
}

func (n *node) shows(req *pb.ListFlowsRequest, cursor int64, want string) *pb.FlowReport {
	n.Helper()
	q, err := Parse(req)
	if err != nil {
		n.Fatal(err)
	}
	r, got := n.Report(q, cursor, n.now), []string{}
	for _, f := range r.GetFlows() {
		got = append(got, fmt.Sprint(f.GetFrom().GetName(), "=", f.GetConnections()))
	}
	if strings.Join(got, " ") != want {
		n.Errorf("%v: %v, want %s", req, got, want)
	}
	return r
}

func TestNumbersAreThoseOfTheTimeAskedFor(t *testing.T) {
	n := newNode(t)
	var cursor int64
	for i := range 3 * 3600 { // a connection and a reading each second
		cursor = n.Cursor
		n.read(from(client, i+1, n.pass(time.Second)))
	}
	n.shows(nil, cursor, "web.1.web=1")
	n.pass(time.Second)
	n.shows(nil, 0, "web.1.web=3600")
	n.shows(&pb.ListFlowsRequest{Since: durationpb.New(10 * time.Minute)}, 0, "web.1.web=600")
	for _, list := range n.Flows {
		if len(list) > 125 {
			t.Errorf("%d increases are kept", len(list))
		}
	}
	n.Expire(n.pass(tally.Window))
	if len(n.Flows)+len(n.Readings) > 0 {
		t.Errorf("left after an hour: %v", n.History)
	}
}

func TestCountersThatAreMissedOrBeginAnew(t *testing.T) {
	n := newNode(t)
	n.read(from(client, 5, n.now))
	n.read()
	n.read(from(client, 6, n.now))
	n.shows(nil, 0, "web.1.web=6")
	n.read(from(client, 2, n.now))
	n.Deleted("db", client.String())
	n.read(from(client, 3, n.now))
	n.shows(nil, 0, "web.1.web=11")
	n.read(from(client, 103, n.pass(3*time.Hour)))
	if gaps := n.shows(nil, 0, "web.1.web=100").GetGaps(); !strings.Contains(fmt.Sprint(gaps), "120 earlier minutes") {
		t.Errorf("gaps after a long stop: %v", gaps)
	}
}

func TestAddressIsNamedByItsOwnerAtTheTime(t *testing.T) {
	n := newNode(t)
	last := n.now
	n.assign("", n.pass(time.Second))
	if !n.assign("job", n.pass(30*time.Second)) {
		t.Error("a new owner causes no reading")
	}
	n.read(from(client, 2, last))
	n.read(from(client, 5, n.pass(time.Second)))
	created, last := n.pass(time.Second), n.pass(time.Second) // while the node has no manager
	n.pass(10 * time.Second)
	n.assign("new", created)
	n.read(from(client, 9, last))
	n.shows(nil, 0, "job.1.job=3 new.1.new=4 web.1.web=2")
	n.shows(&pb.ListFlowsRequest{Filters: []string{"from=job.1", "from=WEB", "port=80"}}, 0, "job.1.job=3 web.1.web=2")
	n.names.Expire(n.pass(tally.Window))
	if len(n.names.Owners[address{Addr: client}]) != 1 {
		t.Errorf("former owners stay: %v", n.names.Owners)
	}
}

func TestManyOutsideClientsDisplaceNoTask(t *testing.T) {
	n := newNode(t)
	var list []tally.Counter
	for a := netip.MustParseAddr("198.18.0.0"); len(list) < 100_000; a = a.Next() {
		list = append(list, from(a, 2, n.now))
	}
	n.read(append(list, from(client, 1, n.now))...)
	if len(n.Flows) > maxWithAddresses+2 {
		t.Errorf("%d flows are kept", len(n.Flows))
	}
	n.shows(&pb.ListFlowsRequest{ByService: true}, 0, "outside=200000 web=1")
	n.shows(&pb.ListFlowsRequest{Filters: []string{"from=198.18.0.0/31"}}, 0, "198.18.0.0=2 198.18.0.1=2")
	r := n.shows(&pb.ListFlowsRequest{Limit: 2}, 0, "(others)=180000 web.1.web=1")
	if !r.Truncated || len(r.Gaps) != 1 {
		t.Errorf("the report does not tell its limits: %v", r)
	}
}

func TestSeriesAreBounded(t *testing.T) {
	totals, sum := Totals{}, uint64(0)
	for i := range 10 * maxSeries {
		totals.Add(Key{From: Party{Service: fmt.Sprint(i)}, Verdict: Accepted}, 1, time.Unix(0, 0))
	}
	for _, c := range totals {
		sum += c.N
	}
	if len(totals) != maxSeries+1 || sum != 10*maxSeries {
		t.Errorf("%d series with %d connections", len(totals), sum)
	}
}

func FuzzFilter(f *testing.F) {
	for _, text := range []string{"from=10.0.0.0/8", "to=web.1", "port=80", "verdict=x", "=", "to=a/b"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if q, err := Parse(&pb.ListFlowsRequest{Filters: []string{text}}); err == nil {
			q.matches(Key{From: Others, To: Party{Kind: Task, Name: text}})
		} else if strings.Contains(err.Error(), "\n") {
			t.Errorf("more than a line: %v", err)
		}
	})
}
