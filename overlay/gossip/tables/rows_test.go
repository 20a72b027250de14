package tables

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// publishAndRead checks that tables arrive as they were published.
func publishAndRead(t *testing.T, m *owner, r *Reader, tables set) {
	t.Helper()
	if err := m.publish(t, tables); err != nil {
		t.Fatal(err)
	}
	got, err := r.Read(m.receiver, "m1")
	got.Cluster.ID = tables.Cluster.ID
	if err != nil || !proto.Equal(wire.AssignmentSetToProto(got), wire.AssignmentSetToProto(tables)) {
		t.Fatalf("revision %d arrives as %d with %.200s: %v", tables.Revision, got.Revision, outline(got), err)
	}
}

// withAliases returns tables in which an endpoint takes about so many bytes.
func withAliases(revision uint64, size int) set {
	tables := cluster(revision)
	alias := strings.Repeat(fmt.Sprint(revision%10), 50)
	edit(tables.Endpoints, "web.2", func(ep *model.PeerEndpoint) {
		for range size / len(alias) {
			ep.Aliases = append(ep.Aliases, alias)
		}
	})
	return tables
}

func TestObjectGrowsAndShrinks(t *testing.T) {
	g, owners := newGossip()
	var r Reader
	rows := map[int]int{}
	for i, size := range []int{0, 5000, 900, 1000, 2100, 0} {
		publishAndRead(t, owners["m1"], &r, withAliases(uint64(i+1), size))
		if was, again := rows[size]; again && len(g.Rows("m1")) != was {
			t.Errorf("%d rows remain of %d", len(g.Rows("m1")), was)
		}
		rows[size] = len(g.Rows("m1"))
	}
	tables := cluster(10)
	removeApp(tables)
	delete(tables.Nodes, "peer")
	tables.Cluster.Encryption = model.Encryption{All: true}.WithDefaults()
	publishAndRead(t, owners["m1"], &r, tables)
}

// withRows returns tables with about so many rows.
func withRows(revision uint64, rows int) set {
	tables := cluster(revision)
	for i := range rows {
		addEndpoint(tables, fmt.Sprint("db.", i), "back", "peer", "10.0.2.11")
	}
	return tables
}

func TestLimitsAreCrossedInBothDirections(t *testing.T) {
	for name, large := range map[string]set{
		"rows": withRows(2, MaxRows), "bytes": withAliases(2, MaxBytes),
	} {
		t.Run(name, func(t *testing.T) {
			g, owners := newGossip()
			var r Reader
			publishAndRead(t, owners["m1"], &r, cluster(1))
			if err := owners["m1"].publish(t, large); !errors.Is(err, ErrTooLarge) {
				t.Fatalf("publishing gives %v", err)
			}
			_, err := r.Read(g, "m1")
			if newest := r.Newest(g, assigned(1)); !errors.Is(newest.Err(), ErrTooLarge) || !errors.Is(err, ErrTooLarge) {
				t.Errorf("the header is %+v, and reading gives %v", newest, err)
			}
			if n := len(g.Rows("m1")); n != 1 {
				t.Errorf("%d rows remain", n)
			}
			publishAndRead(t, owners["m1"], &r, cluster(3))
		})
	}
}

// One object of a revision spans several batches.
func TestNoPartOfARevisionIsRead(t *testing.T) {
	g, owners := newGossip()
	m := owners["m1"]
	var r Reader
	publishAndRead(t, m, &r, withAliases(1, 50000))
	d, _ := wire.DeltaOf(m.last, withAliases(2, 50000))
	changes, _ := m.Update(d)
	batches := m.sign(t, changes)
	for i, batch := range batches {
		m.deliver(t, batch)
		want := uint64(0)
		if i == len(batches)-1 {
			want = 2
		}
		got, err := r.Read(g, "m1")
		if offer := r.Newest(g, assigned(1)); err != nil || got.Revision != want || offer.Revision != want || len(batches) < 3 {
			t.Fatalf("after batch %d of %d, revision %d is offered and %d is read: %v", i+1, len(batches), offer.Revision, got.Revision, err)
		}
	}
}

// A node refuses tables of a higher level than its own.
func TestThePreviousReleaseFollowsTheTables(t *testing.T) {
	tables := cluster(1)
	tables.Cluster.FeatureLevel = version.FeatureLevel
	_, owners := newGossip()
	if err := owners["m1"].publish(t, tables); err != nil || owners["m1"].Header().FeatureLevel != version.MinLevel {
		t.Errorf("the header is %+v: %v", owners["m1"].Header(), err)
	}
}

func TestFormerLeaderYieldsOnlyToNewerTables(t *testing.T) {
	g, owners := newGossip()
	m := owners["m1"]
	publishAndRead(t, m, new(Reader), cluster(5))
	for _, h := range []Header{{}, {Epoch: 1, Revision: 5}, {Epoch: 0, Revision: 9}} {
		if changes := m.Yield(h); changes != nil {
			t.Fatalf("it yields to %+v", h)
		}
	}
	m.send(t, m.Yield(Header{Epoch: 1, Revision: 6}))
	if rows := g.Rows("m1"); len(rows) > 0 {
		t.Errorf("%d rows remain", len(rows))
	}
	// It may lead again, with a feed that does not know this.
	if err := m.publish(t, cluster(7)); !errors.Is(err, ErrGap) {
		t.Errorf("a delta gives %v", err)
	}
	publishAndRead(t, m, new(Reader), cluster(7))
}

func TestTablesHaveNoSecrets(t *testing.T) {
	const secret = "hunter2"
	tables := assigned(1)
	labels := map[string]string{"auth": secret, dnsnames.LabelStack: "shop"}
	tables.Cluster.GossipKeys = []model.GossipKey{{ID: 1, Key: []byte(secret)}}
	tables.Secrets["s"] = model.Secret{ID: "s", Name: secret}
	edit(tables.Tasks, "web.1", func(t *model.Task) { t.Spec.Env = []string{secret} })
	edit(tables.Networks, "app", func(n *model.Network) { n.Spec.Labels = labels })
	edit(tables.Services, "web", func(v *model.Service) {
		v.Spec.Labels, v.Spec.DockerForm, v.Update.Message = labels, secret, secret
		v.Spec.Task.RunOf = &model.RunOf{Service: "db", Labels: labels}
	})
	g, owners := newGossip()
	if err := owners["m1"].publish(t, tables); err != nil {
		t.Fatal(err)
	}
	for key, value := range g.Rows("m1") {
		if bytes.Contains(value, []byte(secret)) {
			t.Errorf("row %s has the secret", key.Name)
		}
	}
	got, err := new(Reader).Read(g, "m1")
	if want := map[string]string{dnsnames.LabelStack: "shop"}; err != nil || !maps.Equal(got.Services["web"].Spec.Labels, want) {
		t.Errorf("the labels are %v (%v)", got.Services["web"].Spec.Labels, err)
	}
	if len(labels) != 2 || len(tables.Services["web"].Spec.Task.RunOf.Labels) != 2 {
		t.Error("the managers' state was modified")
	}
}

func TestRowsOfAWorkerTakeNoMemory(t *testing.T) {
	g, owners := newGossip()
	var r, untouched Reader
	tables := assigned(1)
	empty, _ := newGossip()
	untouched.Newest(empty, tables)
	for revision := range uint64(5) {
		if err := owners["peer"].publish(t, withAliases(revision+2, 5000)); err != nil {
			t.Fatal(err)
		}
		r.Newest(g, tables)
	}
	if !reflect.DeepEqual(r, untouched) {
		t.Errorf("the reader has %+v", r)
	}
}

// FuzzRows replaces one row of valid tables. A node must then either refuse them, or advance without a panic.
func FuzzRows(f *testing.F) {
	d, _ := wire.DeltaOf(set{}, cluster(2))
	changes, _ := new(Publisher).Update(d)
	for _, ch := range changes {
		f.Add(ch.Key.Name, ch.Value)
	}
	f.Fuzz(func(t *testing.T, name string, value []byte) {
		g, owners := newGossip()
		m := owners["m1"]
		if m.publish(t, cluster(2)) != nil || m.rows.Put(gossip.RowKey{Kind: gossip.TablesKind, Name: name}, value) != nil {
			return
		}
		m.send(t, nil)
		r := new(Follower).Step(began, Session{Set: assigned(1)}, g)
		if _, kept := r.Set.Nodes["self"]; !kept || r.Set.Revision != 1 || r.Err != nil && r.Set.TablesRevision != 0 {
			t.Errorf("the result is %+v", r)
		}
	})
}
