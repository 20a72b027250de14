package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	rounds = 7
	// The judges look at the workloads after each shortStep.
	shortStep = 100 * time.Millisecond
	// longJob is the time for which a removal or a drain has to wait for a workload that would take hours to stop.
	longJob = 50 * time.Second
)

// storyKind says what a story draws.
type storyKind bool

const (
	basicStories storyKind = false
	// fullStories add health checks, published ports, slow pulls, refused logins, and servers that exit with 0.
	fullStories storyKind = true
)

// story is the sequence of commands and outages of one seed.
type story struct {
	*World
	draw  *rand.Rand // apart from the world's, so that a change of the product leaves most commands as they are
	kind  storyKind
	dir   string
	roles []*role
	files []stackFile
	// loginRefused is set for the rounds in which the client's token has expired. The nodes have their own.
	loginRefused bool

	programCount, commandCount, pushes int
	running                            []*command
	submissions                        map[model.ServiceID][]uint64 // the versions that clients have stored

	outages []time.Duration         // when a node or a daemon failed
	lost    time.Duration           // when a node last lost its power
	away    map[*node]time.Duration // when it was last seen down or drained
}

func newStory(w *World, dir string, kind storyKind) *story {
	w.programs = &programs{w: w, pulls: map[model.TaskID]error{}, images: map[[2]string]time.Duration{}}
	s := &story{
		World: w, draw: rand.New(rand.NewPCG(w.seed, 0)), dir: dir, away: map[*node]time.Duration{},
		submissions: map[model.ServiceID][]uint64{}, kind: kind,
	}
	s.roles = drawRoles(s.draw)
	if kind == fullStories {
		s.drawServers()
		w.programs.pullTime = oneOf(s.draw, 0, 0, 12*time.Second, 45*time.Second)
		s.note("a pull takes %v", w.programs.pullTime)
	}
	for _, r := range s.roles {
		s.note("%s", r.yaml("…"))
	}
	w.spec.TaskHistory = oneOf(s.draw, 1, model.DefaultClusterSpec().TaskHistory)
	return s
}

// tell runs rounds until one has a wrong exit status.
func (s *story) tell() {
	s.form()
	s.awaitSessions()
	first := s.newCommand()
	first.putSecret()
	s.start(first)
	s.finishCommands()
	for range rounds {
		s.round()
		if len(s.failures) > 0 {
			s.noteTasks()
			return
		}
	}
}

func (s *story) oneIn(n int) bool { return s.draw.IntN(n) == 0 }

func (s *story) upTo(d time.Duration) time.Duration { return time.Duration(s.draw.Int64N(int64(d))) }

// round runs a command, and perhaps disturbs it.
func (s *story) round() {
	s.changeSurroundings()
	s.pass(s.upTo(oneOf(s.draw, time.Second, 10*time.Second)))
	c := s.drawCommand()
	s.start(c)
	s.pass(s.upTo(6 * time.Second))
	switch p := s.draw.IntN(20); {
	case p < 3 && len(s.running) > 0:
		c.interrupt()
	case p < 6 && c.kind != stackRemove && c.kind != nodeDrain:
		second := s.newCommand()
		second.deploy(s.drawFile())
		s.start(second)
	case p == 6:
		s.loseNode(oneOf(s.draw, s.nodes...))
	case p == 7:
		s.restartLeader()
	}
	s.finishCommands()
}

// changeSurroundings moves the tag, breaks or repairs the registry, and brings nodes back.
func (s *story) changeSurroundings() {
	if s.oneIn(6) || (s.kind == fullStories && s.oneIn(5)) {
		s.note("the tag moves")
		s.pushes++
	}
	s.loginRefused = s.kind == fullStories && s.oneIn(12)
	if s.loginRefused {
		s.note("the registry refuses the client's login")
	}
	s.programs.registryDown = false
	if s.oneIn(3) {
		s.restoreNodes()
	}
}

func (s *story) restoreNodes() {
	for _, n := range s.nodes {
		if !n.on {
			s.note("%s returns", n.name)
			n.powerOn()
		}
		s.endDrain(n)
	}
}

// breakRegistry lets the registry fail for the rest of some rounds.
func (s *story) breakRegistry() {
	if s.oneIn(20) {
		s.note("the registry fails")
		s.programs.registryDown = true
	}
}

// isAway reports whether a node cannot take tasks.
func (s *story) isAway(n *node) bool {
	is := s.truth().Shared().Node(n.id)
	connected := n.daemon != nil && is.Status.State == model.NodeReady
	return !connected || is.Spec.Availability != model.AvailabilityActive
}

func (s *story) isComplete() bool {
	return s.leader() != nil && !slices.ContainsFunc(s.nodes, s.isAway)
}

func (s *story) loseNode(n *node) {
	if s.isComplete() {
		s.note("%s loses its power", n.name)
		s.outages = append(s.outages, s.now)
		s.lost = s.now
		s.noteDisruption()
		n.powerOff()
	}
}

func (s *story) restartLeader() {
	if n := s.leader(); s.isComplete() {
		s.note("the daemon of the leader %s restarts", n.name)
		s.outages = append(s.outages, s.now)
		s.addFault(n, s.between(time.Second, 3*time.Second), n.start)
		n.stop()
	}
}

func (s *story) newCommand() *command {
	s.commandCount++
	c := &command{s: s, number: s.commandCount, stored: map[string]bool{}}
	if !s.oneIn(8) {
		c.verify = 5 * time.Second
	}
	return c
}

func (s *story) drawCommand() *command {
	c, r := s.newCommand(), oneOf(s.draw, s.roles...)
	v, exists := s.truth().ServiceByName(r.name())
	switch p := s.draw.IntN(24); {
	case p < 5 && !exists:
		c.create(r, s.drawProgram(r))
	case !exists || v.Removing:
		c.deploy(s.drawFile())
	case p < 2:
		c.update(r, s.drawProgram(r))
	case p == 2:
		c.update(r, buildOf(v.Spec.Task).program)
	case p < 5 && !r.isGlobal():
		c.scale(r, oneOf[uint32](s.draw, 0, 1, 2, 3, 3))
	case p < 7 && v.Previous != nil && !r.isJob():
		c.rollBack(r)
	case (p == 7 || p == 8) && s.leader() != nil:
		c.wait(r, v.Spec)
	case (p == 9 || p == 10) && s.isComplete():
		c.drain(oneOf(s.draw, s.nodes...))
	case p == 11:
		c.putSecret()
	case p == 12:
		c.removeStack()
	default:
		c.deploy(s.drawFile())
	}
	return c
}

func (s *story) start(c *command) {
	s.breakRegistry()
	s.note("%s, verify %v", c, c.verify)
	for _, other := range s.running {
		c.rival, other.rival = other, c
	}
	s.running = append(s.running, c)
	ctx, cancel := context.WithCancel(s.ctx)
	c.began, c.before, c.cancel = s.now, s.truth(), cancel
	go func() {
		err := c.run(ctx)
		s.post(fmt.Sprint("command ", c.number), func() {
			s.observe()
			s.running = filter(s.running, func(other *command) bool { return other != c })
			cancel()
			c.judge(err)
		})
	}()
	s.runUntil(2*shortStep, func() bool { return c.hasResolved })
	s.breakRegistry() // the tag is resolved, and no node has pulled it yet
}

func (c *command) interrupt() {
	c.s.note("#%d is cancelled", c.number)
	c.cancelled = true
	c.cancel()
}

// pass advances the time, and records the state of workloads and nodes after each shortStep.
func (s *story) pass(d time.Duration) {
	for end := s.now + d; s.now < end; {
		s.run(min(shortStep, end-s.now))
		s.observe()
	}
}

func (s *story) finishCommands() {
	for len(s.running) > 0 {
		s.pass(shortStep)
		for _, c := range s.running {
			awaitsStops := c.kind == stackRemove || c.kind == nodeDrain
			if awaitsStops && s.now-c.began > longJob {
				s.endLongJobs()
			}
			if !c.cancelled && c.hangs() {
				c.timedOut = true
				c.interrupt()
			}
		}
	}
}

func (s *story) endLongJobs() {
	for _, n := range s.nodes {
		for _, l := range n.running() {
			if l.status.Stopping {
				l.end(0)
			}
		}
	}
}

func (s *story) observe() {
	s.programs.recordEnds()
	for _, n := range s.nodes {
		if s.isAway(n) {
			s.away[n] = s.now
		}
	}
}

// noteTasks adds the managers' view to the report of a failure.
func (s *story) noteTasks() {
	for n := range s.truth().Nodes() {
		s.note("%s awaited=%t", n, !n.Status.Awaited.IsZero())
	}
	for v := range s.truth().Services() {
		s.note("%s v%d %s: update to v%d %s %q", v.Spec.Name, v.SpecVersion, buildOf(v.Spec.Task).program,
			v.Update.SpecVersion, v.Update.State, v.Update.Message)
		for t := range s.truth().TasksByService(v.ID) {
			on, _ := s.truth().Node(t.Node)
			s.note("  slot %d on %s v%d %s: desired %s, is %s %q %s", t.Slot, on.Name(), t.SpecVersion,
				buildOf(t.Spec).program, t.Desired, t.Status.State, t.Status.Message, t.Status.Err)
		}
	}
}
