package manager

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestOlderCopyIsQuarantined replaces a follower's directory by an older copy, as from a backup of its host. The
// manager has lost entries that it had acknowledged, so it must not vote. After its log is deleted, it can join again.
func TestOlderCopyIsQuarantined(t *testing.T) {
	m1 := initCluster(t)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	_, followers := leaderOf(t, []*running{m1, m2, m3})
	old := followers[0]
	other := followers[1]
	control := other.admin(t)
	write := func(name string) {
		testwait.NoError(t, "a write", func() error {
			_, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: name}})
			return err
		})
	}
	old.stop()
	backup := filepath.Join(t.TempDir(), "raft")
	if err := os.CopyFS(backup, os.DirFS(old.raftDir())); err != nil {
		t.Fatal(err)
	}
	old = old.restart(t)
	old.waitReady(t)
	for i := range 5 {
		write(fmt.Sprint("n", i))
	}
	testwait.NoError(t, "it has them", func() error { return old.Linearize(t.Context()) })
	old.stop()
	if err := os.RemoveAll(old.raftDir()); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(old.raftDir(), os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	again := start(t, old.cfg)
	again.mayFail = true
	select {
	case <-again.ended:
	case <-time.After(testwait.Limit):
		t.Fatal("it goes on")
	}
	if err := again.stop(); !errors.Is(err, raftnode.ErrQuarantined) {
		t.Fatalf("it ended with %v", err)
	}
	if err := os.RemoveAll(old.raftDir()); err != nil {
		t.Fatal(err)
	}
	old.cfg.JoinVia = via(other.Addr().String())
	start(t, old.cfg).waitReady(t)
}
