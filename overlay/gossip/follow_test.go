package gossip

import (
	"crypto/ed25519"
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

type rowsByEndpoint map[model.EndpointID][]EndpointRow

// plainView computes the rows of a view from all stored batches.
func plainView(t *Table, follows func(model.NetworkID) bool) rowsByEndpoint {
	out := rowsByEndpoint{}
	for _, owner := range slices.Sorted(maps.Keys(t.chains)) {
		for _, ch := range wholeState(t.Rows(owner)) {
			if id := model.EndpointID(ch.Key.Name); owner == t.opt.Self || follows(ch.Key.Network) {
				out[id] = append(out[id], EndpointRow{ch.Key.Network, owner, decodeEndpoint(ch.Value)})
			}
		}
	}
	return out
}

func rowsOf(v View) rowsByEndpoint {
	out := rowsByEndpoint{}
	for id := range v.Endpoints {
		out[id] = v.all(id)
	}
	return out
}

func TestTheFollowedViewIsThePlainOne(t *testing.T) {
	ids, networks := []model.NodeID{"a", "b", "c"}, []model.NetworkID{"n1", "n2", "n3"}
	endpoints := []model.EndpointID{"x", "y", "z"}
	rapid.Check(t, func(t *rapid.T) {
		tables := map[model.NodeID]*Table{}
		keys := map[model.NodeID]ed25519.PublicKey{"a": nil, "b": nil, "c": nil}
		for _, id := range ids {
			anyKey := func(ed25519.PublicKey, []byte, []byte) bool { return true }
			tables[id] = NewTable(Options{Self: id, Sign: checksum, Verify: anyKey})
			tables[id].SetOwners(keys)
			tables[id].Restart(Version{Epoch: 1})
		}
		here, follows := tables["b"], func(model.NetworkID) bool { return true }
		view, rows := here.View(nil), rowsByEndpoint{}
		for range 60 {
			id := rapid.SampledFrom(ids).Draw(t, "owner")
			network := rapid.SampledFrom(networks).Draw(t, "network")
			k := EndpointKey(network, rapid.SampledFrom(endpoints).Draw(t, "row"))
			owner, generation, before := tables[id], here.Generation(), plainView(here, follows)
			switch rapid.IntRange(0, 9).Draw(t, "what") {
			case 0:
				some := rapid.SliceOfN(rapid.SampledFrom(networks), 0, 3).Draw(t, "followed")
				here.Follow(some)
				follows = func(n model.NetworkID) bool { return slices.Contains(some, n) }
			case 1:
				here.SetOwners(map[model.NodeID]ed25519.PublicKey{id: nil})
				here.SetOwners(keys)
			case 2:
				owner.Delete(k)
				owner.Restart(Version{Epoch: owner.local.version.Epoch + 1})
			case 3, 4:
				owner.Delete(k)
			default:
				state := EndpointState(rapid.IntRange(0, 3).Draw(t, "state"))
				if err := owner.Put(k, EncodeEndpoint(state)); err != nil {
					t.Fatal(err)
				}
			}
			owner.Flush()
			missing := owner.Since(id, here.Head(id))
			for _, b := range missing {
				if _, err := here.Receive(b); err != nil {
					t.Fatal(err)
				}
			}
			want := plainView(here, follows)
			same, stays := reflect.DeepEqual(before, want), here.Generation() == generation
			if stays && !same || same && !stays && len(missing) == 1 && missing[0].Batch.From > 0 {
				t.Fatalf("from %v to %v, the generation stays: %v", before, want, stays)
			}
			if rapid.Bool().Draw(t, "unseen") {
				continue
			}
			now, differ := here.View(nil), map[model.EndpointID]bool{}
			if !reflect.DeepEqual(rowsOf(now), want) || !reflect.DeepEqual(rowsOf(view), rows) {
				t.Fatalf("the view is %v, not %v; the one before is %v, not %v", rowsOf(now), want, rowsOf(view), rows)
			}
			Differ(view, now, func(id model.EndpointID) { differ[id] = true })
			for _, id := range endpoints {
				if differ[id] == slices.Equal(rows[id], want[id]) {
					t.Fatalf("from %v to %v, Differ names %v", rows, want, differ)
				}
			}
			view, rows = now, want
		}
	})
}
