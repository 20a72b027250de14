package manager

import (
	"log/slog"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// onWrite is a log that calls a function for each record.
type onWrite func()

func (f onWrite) Write(b []byte) (int, error) { f(); return len(b), nil }

// Both managers have new addresses. One finds the other, and at once has the old address again, as from its log.
func TestFoundManagerIsFoundAgain(t *testing.T) {
	m1 := initCluster(t)
	all, old := []*running{m1, m1.addManager(t, "m2")}, m1.Addr().String()
	testwait.Until(t, "both managers to know two voters", func() bool {
		for _, m := range all {
			if ms := m.Raft().Members; len(ms) != 2 || !ms[0].Voter || !ms[1].Voter {
				return false
			}
		}
		return true
	})
	for _, m := range all {
		m.stop()
	}
	for i, m := range all {
		m.cfg.ListenAddr, m.cfg.AdvertiseAddr, m.cfg.Bootstrap = "", "", nil
		all[i] = start(t, m.cfg)
	}
	testwait.Until(t, "the log to be open", func() bool { return all[1].node.Load() != nil })
	node := all[1].node.Load()
	finder := &Manager{
		cfg: Config{Identity: all[1].cfg.Identity, Contacts: []string{all[0].Addr().String()}},
		log: slog.New(slog.NewTextHandler(onWrite(func() { node.Found(string(m1.cfg.Identity.NodeID()), old) }), nil)),
	}
	var finding sync.WaitGroup
	t.Cleanup(finding.Wait)
	finding.Go(func() { finder.findMembers(t.Context(), node) })
	testwait.Until(t, "a leader", func() bool { return node.Status().Leader != 0 })
}
