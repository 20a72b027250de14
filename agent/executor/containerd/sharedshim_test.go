package containerd

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/moby/sys/mountinfo"
)

// creation is a pending call of join. The test plays containerd, and ends the call by sending an answer.
type creation struct {
	answer chan error
	began  bool
	aborts int
	result chan error
}

func beginCreation(g *shimGroup) *creation {
	c := &creation{answer: make(chan error), result: make(chan error, 1)}
	create := func() error {
		c.began = true
		return <-c.answer
	}
	go func() { c.result <- g.join(create, func() { c.aborts++ }) }()
	synctest.Wait()
	return c
}

func (c *creation) end(t *testing.T, answer, want error) {
	t.Helper()
	c.answer <- answer
	if got := <-c.result; !errors.Is(got, want) {
		t.Fatalf("after the answer %v, join returns %v, want %v", answer, got, want)
	}
	synctest.Wait()
}

func TestContainersJoinAndLeaveAShimInTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s SharedShim
		g := s.openGroup(1)
		first, second := beginCreation(g), beginCreation(g)
		if second.began {
			t.Error("two containers start the shim at once")
		}
		first.end(t, nil, nil)

		left := make(chan bool, 1)
		go func() { g.leave(); left <- true }()
		synctest.Wait()
		if len(left) > 0 {
			t.Error("the only member may end the shim while another container is being created")
		}
		second.end(t, nil, nil)
		<-left
		if s.openGroup(1) != g {
			t.Error("a group with a member is not used")
		}

		g.leave()
		if err := g.join(nil, nil); !errors.Is(err, errGroupClosed) {
			t.Errorf("joining a shim that exits: %v", err)
		}
		if s.openGroup(1).name == g.name {
			t.Error("the next shim gets the socket of one that exits")
		}
	})
}

func TestOnlyAWorkingShimGetsFurtherContainers(t *testing.T) {
	ofRunc := errors.New("failed to create shim task: OCI runtime create failed: no such file")
	synctest.Test(t, func(t *testing.T) {
		var s SharedShim
		keeps := func(g *shimGroup, want bool, after string) {
			t.Helper()
			if got := s.openGroup(1) == g; got != want {
				t.Errorf("after %s, the group is used again: %v", after, got)
			}
		}
		g := s.openGroup(1)
		beginCreation(g).end(t, ofRunc, ofRunc)
		keeps(g, false, "a failure of its first container")

		g = s.openGroup(1)
		beginCreation(g).end(t, nil, nil)
		beginCreation(g).end(t, ofRunc, ofRunc)
		keeps(g, true, "a failure of its second container")
		beginCreation(g).end(t, errors.New("ttrpc: closed"), errExpelled)
		keeps(g, false, "a failure of its shim")

		if s.openGroup(1) == s.openGroup(2) {
			t.Error("a restarted containerd gets the shim of the previous one")
		}
	})
}

func TestStuckCreationKeepsNobodyWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(SharedShim).openGroup(1)
		beginCreation(g).end(t, nil, nil)
		stuck, next := beginCreation(g), beginCreation(g)
		g.leave()
		if err := <-next.result; !errors.Is(err, errGroupClosed) || next.began {
			t.Errorf("the next container gets %v; sent to the stuck shim: %v", err, next.began)
		}
		stuck.end(t, nil, errExpelled) // its process may have been killed
		if stuck.aborts == 0 {
			t.Error("the creation was not aborted")
		}
	})
}

func TestSlowFirstContainerKeepsItsShim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(SharedShim).openGroup(1)
		slow, next := beginCreation(g), beginCreation(g)
		if err := <-next.result; !errors.Is(err, errGroupClosed) {
			t.Errorf("the next container gets %v", err)
		}
		slow.end(t, nil, nil)
		if slow.aborts > 0 {
			t.Error("a creation that delays nobody was aborted")
		}
	})
}

func TestRemoteMountsAboveAndBelowAPathCount(t *testing.T) {
	table := []*mountinfo.Info{
		{Mountpoint: "/", FSType: "ext4"},
		{Mountpoint: "/srv/nas", FSType: "nfs4"},
		{Mountpoint: "/srv/nas/cache", FSType: "tmpfs"},
		{Mountpoint: "/data", FSType: "xfs"},
	}
	for path, want := range map[string]bool{
		"/data/db": true, "/srv/nas2": true, "/srv/n": true,
		"/": false, "/srv": false, "/srv/nas": false, "/srv/nas/films": false, "/srv/nas/cache": false,
	} {
		if got := allLocal(table, path); got != want {
			t.Errorf("allLocal(%s) = %v", path, got)
		}
	}
}
