package simulation

import (
	"maps"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Both ends of a session give up after three heartbeat periods, of which the first may be nearly over.
const silentFirst, silentLast = 2 * time.Second, 3 * time.Second

// RunWithHungDaemons lets one daemon after the other hang, as after SIGSTOP. No other node may lose a task by that.
func RunWithHungDaemons(seed uint64) (failures, trace []string) {
	s := &schedule{World: New(seed, 6).withTables()}
	s.run(4 * time.Second)
	s.user(s.network("app"))
	s.run(time.Second)
	for i := range 3 {
		s.user(s.create("s" + strconv.Itoa(i)))
	}
	for range 4 {
		s.run(s.between(10*time.Second, 20*time.Second))
		n := s.anyManager()
		if s.rnd.IntN(4) == 0 {
			n = s.nodes[s.rnd.IntN(len(s.nodes))]
		}
		others := s.tasksBeside(n)
		s.note("the daemon of %s hangs", n.name)
		n.hang()
		for end := s.now + s.between(time.Second, 30*time.Second); s.now < end; {
			s.run(lookEvery)
			s.noneIsDownBeside(n)
		}
		still := s.tasksBeside(n)
		maps.DeleteFunc(others, func(id model.TaskID, _ bool) bool { return still[id] })
		if len(others) > 0 {
			s.fail("%d tasks of other nodes have been stopped", len(others))
		}
		s.note("it continues")
		n.resume()
	}
	s.run(30 * time.Second)
	s.quiet()
	return s.failures, s.trace
}

// tasksBeside returns the tasks that should run on the other nodes.
func (w *World) tasksBeside(n *node) map[model.TaskID]bool {
	tasks := map[model.TaskID]bool{}
	for t := range w.group.truth().Tasks() {
		if t.Node != n.id && t.Wanted() && t.Status.State == model.TaskRunning {
			tasks[t.ID] = true
		}
	}
	return tasks
}

func (w *World) noneIsDownBeside(hung *node) {
	for n := range w.group.truth().Nodes() {
		if n.ID != hung.id && n.Status.State == model.NodeDown {
			w.fail("%s is down, because the daemon of %s hangs", n.Name(), hung.name)
		}
	}
}

// hang stops the daemon without ending it. Its kernel keeps its connections, so only missing heartbeats tell its peers.
func (n *node) hang() {
	hung := n.daemon
	n.hung, n.daemon, n.w.faults = hung, nil, true
	n.w.relink()
	for _, s := range n.w.streams {
		peer := s.agentEnd
		if s.agent == n {
			peer = s.managerEnd
		}
		if (s.agent == n) != (s.manager == n) {
			n.w.after(n.w.between(silentFirst, silentLast), func() {
				if n.hung == hung {
					s.close(peer)
				}
			})
		}
	}
}

// resume lets a hung daemon catch up on all that has come due.
func (n *node) resume() {
	due := n.overdue
	n.daemon, n.hung, n.overdue = n.hung, nil, nil
	n.daemon.since = n.w.now
	n.w.relink()
	for _, do := range due {
		do()
	}
	n.daemon.changed() // its workloads may have
}
