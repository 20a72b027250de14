package planner

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// TestScripts runs scripts of commands for a cluster. At the command "agents", all agents carry out their assignments
// at once. Every change is encoded and decoded as a log entry, and the state is checked after each.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		if strings.HasSuffix(path, ".fail") { // rapid keeps a failed case here
			return
		}
		c := newCluster(t)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			c.t = t
			return c.command(d)
		})
	})
}

type cluster struct {
	agentLevel uint32 // of new sessions

	t   tb
	s   *state.State
	now time.Time
	seq byte
	n   int
	log []logged
	// mute contains the nodes that do not send acknowledgements.
	mute map[model.NodeID]bool
	// leaderSince is the start of the current leader's term.
	leaderSince time.Time
	follower    Follower
	recent      *volumeplacement.Recent
	disks       disks
}

// logged is a log entry with its results and changes.
type logged struct {
	batch   state.Batch
	id      [16]byte
	results []state.Result
	changes []state.Change
}

// tb contains the methods of a test that scripts need. Random tests implement it too, so that they can shrink a failing
// case.
type tb interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

func newCluster(t tb) *cluster {
	return &cluster{
		t: t, s: state.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		mute: map[model.NodeID]bool{}, recent: &volumeplacement.Recent{}, agentLevel: version.FeatureLevel,
	}
}

// propose applies commands as one entry and returns the first rejection.
func (c *cluster) propose(cmds ...state.Command) ([]state.Result, error) {
	c.t.Helper()
	return c.proposeBatch(state.Batch{Commands: cmds})
}

func (c *cluster) proposeBatch(b state.Batch) ([]state.Result, error) {
	c.t.Helper()
	b.At, b.Actor = c.now, "script"
	data, err := state.EncodeBatch(b)
	if err != nil {
		c.t.Fatal(err)
	}
	batch, err := state.DecodeBatch(data)
	if err != nil {
		c.t.Fatal(err)
	}
	c.n++
	id := [16]byte{byte(c.n), byte(c.n >> 8), byte(c.n >> 16)}
	s, results, changes, err := state.ApplyBatch(c.s, batch, id)
	if err != nil {
		c.t.Fatal(err)
	}
	c.log = append(c.log, logged{batch, id, results, changes})
	before := c.s
	c.s = s
	if err := s.Check(); err != nil {
		c.t.Fatal(err)
	}
	c.checkTasks(before)
	for _, r := range results {
		if r.Err != nil {
			return results, r.Err
		}
	}
	return results, nil
}

// checkTasks checks that no task has made a forbidden transition since the state before.
func (c *cluster) checkTasks(before *state.State) {
	c.t.Helper()
	for was := range before.Tasks() {
		is, ok := c.s.Task(was.ID)
		if !ok || was.Standalone() {
			continue
		}
		if is.Status.State < was.Status.State || was.Status.State.Terminal() && is.Status.State != was.Status.State || is.Desired < was.Desired {
			c.t.Fatalf("a task goes back: %s was %s", is, was)
		}
		stops := was.Desired < model.DesireShutdown && is.Desired >= model.DesireShutdown
		if !stops || was.Desired == model.DesireReady || was.Status.State < model.TaskAssigned || is.Status.State.Terminal() {
			continue
		}
		for range before.EndpointsByTask(was.ID) {
			for n := range c.s.Nodes() {
				if n.Status.State == model.NodeReady && n.Applied < is.Balanced && c.now.Before(is.BalancedAt.Add(10*time.Second)) {
					c.t.Fatalf("%s is told to stop, and %s may still send it connections: it has applied %d of %d", is, n, n.Applied, is.Balanced)
				}
			}
			break
		}
	}
}

// plan runs the planners and applies their commands as one entry, until there are none left.
func (c *cluster) plan() int {
	c.t.Helper()
	total := 0
	for range 20 {
		r := c.run()
		total += len(r.Commands)
		if len(r.Commands) == 0 {
			return total
		}
		c.checkAppliesLater(r)
		if !c.proposePlan(r, len(r.Commands), func(state.Batch) {}) {
			c.t.Fatalf("a plan was refused: %v", c.log[len(c.log)-1].results)
		}
	}
	c.t.Fatal("the planners never settle")
	return 0
}

// agents lets every node that is up carry out its assignments, and reports whether there was anything to do.
func (c *cluster) agents() bool {
	var cmds []state.Command
	for n := range c.s.Nodes() {
		if n.Status.State != model.NodeReady {
			continue
		}
		for t := range c.s.AssignedTasks(n.ID) {
			want := model.TaskPreparing
			switch t.Desired {
			case model.DesireRunning, model.DesireDraining:
				want = model.TaskRunning
			case model.DesireShutdown, model.DesireRemove:
				want = model.TaskShutdown
			}
			status := model.TaskStatus{State: want, At: c.now}
			switch image := t.Spec.Image(); { // the name of an image says how its pull goes
			case want == model.TaskShutdown:
			case image == "slow" && t.Status.Message != model.ReadyMessage && t.Status.State < model.TaskRunning:
				status.State = model.TaskPreparing
			case image == "missing" || image == "missing-on-"+n.Name():
				status.State, status.Message = model.TaskRejected, model.ImageMissingMessage
			case image == "crashing" && want == model.TaskRunning:
				status.State = model.TaskFailed
			case n.Spec.Labels["runc"] == "broken" && t.Status.State < model.TaskRunning:
				status.State = model.TaskRejected
				status.Err = "runc is broken"
				status.Cause = model.CauseRuntime.Of("")
			case want == model.TaskPreparing && image != "":
				status.Message = model.ReadyMessage
			}
			if status.State > t.Status.State && !t.Status.State.Terminal() {
				status = c.useBinds(t, status)
				cmds = append(cmds, state.UpdateTaskStatus{Task: t.ID, Node: n.ID, Epoch: n.Epoch, Status: status})
			}
		}
	}
	cmds = append(c.bindReports(c.s.BindPaths()), cmds...)
	if len(cmds) > 0 {
		if _, err := c.propose(cmds...); err != nil {
			c.t.Fatal(err)
		}
	}
	return len(cmds) > 0
}

// acks lets all nodes that are up, or only the given ones, acknowledge the current revision if a planner is waiting for
// that. It reports whether there was anything to acknowledge.
func (c *cluster) acks(nodes ...string) bool {
	var cmds []state.Command
	for n := range c.s.Nodes() {
		said := len(nodes) == 0 && !c.mute[n.ID] || slices.Contains(nodes, n.Name())
		if said && n.Status.State == model.NodeReady && c.s.BalancedIn(n.Applied, c.s.Revision()) {
			cmds = append(cmds, state.Acknowledge{Node: n.ID, Epoch: n.Epoch, Revision: c.s.Revision()})
		}
	}
	if len(cmds) > 0 {
		if _, err := c.propose(cmds...); err != nil {
			c.t.Fatal(err)
		}
	}
	return len(cmds) > 0
}

// settle runs planners and agents until both have nothing to do. The time does not advance.
func (c *cluster) settle() {
	for range 100 {
		planned := c.plan() > 0
		acted := c.agents()
		if !c.acks() && !acted && !planned {
			return
		}
	}
	c.t.Fatal("the cluster never settles")
}

func (c *cluster) due() (time.Time, bool) {
	next := c.run().Next
	return next, !next.IsZero()
}

// advance advances the time, and runs the planners whenever they are due.
func (c *cluster) advance(d time.Duration) {
	end := c.now.Add(d)
	c.settle()
	for {
		next, ok := c.due()
		if !ok || next.After(end) {
			break
		}
		c.now = next
		c.settle()
	}
	c.now = end
	c.settle()
}

func (c *cluster) command(d *datadriven.TestData) string {
	var words []string
	args := map[string][]string{}
	for _, a := range d.CmdArgs {
		if len(a.Vals) == 0 {
			words = append(words, a.Key)
			args[a.Key] = nil
			continue
		}
		args[a.Key] = append(args[a.Key], a.Vals...)
	}
	verb := d.Cmd
	if len(words) > 0 && slices.Contains([]string{"network", "service", "node", "task"}, verb) {
		verb += " " + words[0]
		words = words[1:]
	}
	name := ""
	if len(words) > 0 {
		name = words[0]
	}
	switch verb {
	case "settle":
		c.settle()
		return ""
	case "plan":
		c.plan()
		return ""
	case "agents":
		c.agents()
		return ""
	case "acks":
		c.acks(words...)
		return ""
	case "mute":
		c.mute[nodeID(name)] = true
		return ""
	case "unmute":
		delete(c.mute, nodeID(name))
		return ""
	case "advance":
		dur, err := time.ParseDuration(name)
		if err != nil {
			c.t.Fatal(err)
		}
		c.advance(dur)
		return ""
	case "next":
		if due, ok := c.due(); ok {
			return "in " + due.Sub(c.now).String() + "\n"
		}
		return "never\n"
	case "elect", "pass": // after a time without a leader, or without a plan
		dur, err := time.ParseDuration(name)
		if err != nil {
			c.t.Fatal(err)
		}
		c.now = c.now.Add(dur)
		if verb == "elect" {
			c.leaderSince = c.now
		}
		return ""
	case "step-clock": // of the leader
		step, err := time.ParseDuration(name)
		if err != nil {
			c.t.Fatal(err)
		}
		c.now = c.now.Add(step)
		c.leaderSince = c.now
		c.follower = Follower{}
		if _, err := c.proposeBatch(state.Batch{ClockStep: step}); err != nil {
			c.t.Fatal(err)
		}
		return ""
	case "restart":
		c.restart()
		return ""
	case "restore":
		c.restore(name)
		return ""
	}
	if lines, known := c.volumeCommand(verb, name, args); known {
		return strings.Join(append(lines, ""), "\n")
	}
	if lines, known := c.bindCommand(d, name, args); known {
		return strings.Join(append(lines, ""), "\n")
	}
	if show := c.show(verb, name); show != nil {
		return strings.Join(show, "\n") + "\n"
	}
	cmds, err := c.commands(verb, name, args, words)
	if err == nil {
		_, err = c.propose(cmds...)
	}
	if err != nil {
		return "refused: " + err.Error() + "\n"
	}
	return ""
}

// restore takes the present state for a backup, and restores it on a node.
func (c *cluster) restore(on string) {
	node, _ := c.s.Node(nodeID(on))
	next, err := c.s.Recover(state.RecoverConfig{At: c.now, Node: node})
	if err != nil {
		c.t.Fatal(err)
	}
	c.s = next.State
	c.leaderSince = c.now
	c.follower = Follower{}
}

// restart writes a snapshot of the state, restores it and compares the two.
func (c *cluster) restart() {
	var b strings.Builder
	if _, err := c.s.Snapshot().WriteTo(&b); err != nil {
		c.t.Fatal(err)
	}
	s, err := state.Restore(strings.NewReader(b.String()))
	if err != nil {
		c.t.Fatal(err)
	}
	if s.Hash() != c.s.Hash() || s.Revision() != c.s.Revision() {
		c.t.Fatal("the restored state differs")
	}
	if err := s.Check(); err != nil {
		c.t.Fatal(err)
	}
	c.s = s
}

func nodeID(name string) model.NodeID { return model.NodeID(model.DeriveID("node", name)) }

func (c *cluster) commands(verb, name string, args map[string][]string, words []string) ([]state.Command, error) {
	has := func(flag string) bool { return slices.Contains(words, flag) }
	switch verb {
	case "init":
		spec := model.DefaultClusterSpec()
		if v := args["pool"]; v != nil {
			spec.AddrPools = nil
			for _, pool := range v {
				base, size, _ := strings.Cut(pool, "/by/")
				n, _ := strconv.Atoi(size)
				spec.AddrPools = append(spec.AddrPools, model.AddrPool{Base: netip.MustParsePrefix(base), Size: n})
			}
		}
		if v := args["down-after"]; v != nil {
			d, err := time.ParseDuration(v[0])
			if err != nil {
				return nil, err
			}
			spec.DownAfter = d
		}
		if v := args["history"]; v != nil {
			n, _ := strconv.Atoi(v[0])
			spec.TaskHistory = uint32(n)
		}
		if v := args["level"]; v != nil {
			level, _ := strconv.Atoi(v[0])
			c.agentLevel = uint32(level)
		}
		if has("old") {
			c.agentLevel = 10 // before networks could change their settings
		}
		ingress := model.Network{ID: model.NetworkID(model.DeriveID("network", "ingress")),
			Spec: model.NetworkSpec{Name: "ingress", Driver: model.DriverOverlay, Ingress: true}}
		return []state.Command{
			state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(model.DeriveID("cluster")), Spec: spec}},
			state.CreateNetwork{Network: ingress},
			state.RaiseLevel{Level: c.agentLevel},
		}, nil
	case "node create":
		c.seq++
		n := model.Node{ID: nodeID(name), Spec: nodeSpec(model.NodeSpec{}, args)}
		n.Role = n.Spec.Role
		return []state.Command{state.CreateNode{Node: n}, c.open(name, args["route"]...)}, nil
	case "node up":
		open := c.open(name, args["route"]...).(state.OpenSession)
		if via := args["via"]; via != nil { // the session belongs to another node, which is a manager
			open.Manager = nodeID(via[0])
		}
		for _, addr := range args["eth0"] {
			link := model.HostLink{Name: "eth0", Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}
			open.Description.Links = append(open.Description.Links, link)
		}
		if has("no-cgroups") {
			open.Description.Controllers = nil
		}
		return []state.Command{open}, nil
	case "upgrade": // of the managers, and of each node at its next session
		c.agentLevel = version.FeatureLevel
		return []state.Command{state.RaiseLevel{Level: version.FeatureLevel}}, nil
	case "release":
		service, number, _ := strings.Cut(name, ".")
		v, _ := c.s.FindService(service)
		slot, _ := strconv.Atoi(number)
		release := state.ReleaseSlot{Service: v.ID, Slot: uint32(slot)}
		if to := args["to"]; to != nil {
			release.Node = nodeID(to[0])
		}
		release.Stop = args["stop"] != nil
		return c.release(release)
	case "forget":
		return []state.Command{state.ForgetVolume{Name: name, Node: nodeID(args["on"][0])}}, nil
	case "volume", "import":
		return []state.Command{c.volumeReport(name, args, verb == "import")}, nil
	case "rebalance":
		var ids []model.ServiceID
		for v := range c.s.Services() {
			ids = append(ids, v.ID)
		}
		tasks := map[model.ServiceID][]model.TaskID{}
		for _, m := range scheduler.Rebalance(state.NewDraft(c.s, c.now), ids) {
			tasks[m.Task.Service] = append(tasks[m.Task.Service], m.Task.ID)
		}
		var cmds []state.Command
		for _, id := range slices.Sorted(maps.Keys(tasks)) {
			cmds = append(cmds, state.RebalanceService{ID: id, Tasks: tasks[id]})
		}
		return cmds, nil
	}
	if strings.HasPrefix(verb, "node ") {
		n, r := c.s.FindNode(name)
		if r != nil {
			return nil, r
		}
		switch verb {
		case "node lost":
			return []state.Command{state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager}}, nil
		case "node stops":
			return []state.Command{state.AnnounceStop{Node: n.ID, Epoch: n.Epoch, Host: has("host")}}, nil
		case "node reports":
			report := state.ReportPorts{Node: n.ID, Epoch: n.Epoch}
			for _, part := range words[1:] {
				part = strings.ReplaceAll(part, "-", " ")
				failure := model.PartFailure{Part: part}
				if part == "full disk" {
					failure = model.PartFailure{Part: model.PartDisk, Why: "little space in /" + limits.FullDisk}
				}
				report.Failures = append(report.Failures, failure)
			}
			return []state.Command{report}, nil
		case "node reaches":
			report := state.ReportPorts{Node: n.ID, Epoch: n.Epoch}
			for _, peer := range words[1:] {
				report.Paths = append(report.Paths, model.PeerPath{Node: peer, Kind: model.PathDirect})
			}
			return []state.Command{report}, nil
		case "node update":
			return []state.Command{state.UpdateNode{ID: n.ID, Spec: nodeSpec(n.Spec, args)}}, nil
		case "node rm":
			c.recent.AddRemoval(n, c.now)
			return []state.Command{state.RemoveNode{ID: n.ID, Force: has("force")}}, nil
		}
	}
	switch verb {
	case "network create":
		return []state.Command{state.CreateNetwork{Network: networkOf(c.n, name, args, words)}}, nil
	case "network update":
		n, _ := c.s.NetworkByName(name)
		if has("internal") || has("open") {
			return []state.Command{c.setInternal(n, has("internal"))}, nil
		}
		cmd := state.ChangeSubnets{ID: n.ID}
		for _, p := range args["add"] {
			cmd.Add = append(cmd.Add, subnet(p)...)
		}
		for _, p := range args["rm"] {
			cmd.Remove = append(cmd.Remove, netip.MustParsePrefix(p))
		}
		return []state.Command{cmd}, nil
	case "network rm":
		n, r := c.s.FindNetwork(name)
		if r != nil {
			return nil, r
		}
		return []state.Command{state.RemoveNetwork{ID: n.ID}}, nil
	case "service create":
		spec, err := c.serviceSpec(model.ServiceSpec{Name: name, Task: model.TaskSpec{Command: []string{"sleep"}}}, args)
		id := model.DeriveID("service", name, strconv.Itoa(c.n))
		return []state.Command{state.CreateService{Service: model.Service{ID: model.ServiceID(id), Spec: spec}}}, err
	case "task report":
		for t := range c.s.Tasks() { // SERVICE.NODE names the task of a global service
			if n, _ := c.s.Node(t.Node); t.Slot == 0 && t.Wanted() && name == t.ServiceName+"."+n.Name() {
				name = string(t.ID)
			}
		}
		for t := range c.s.Tasks() {
			stops := t.Desired >= model.DesireShutdown && !t.Status.State.Terminal()
			if has("lingering") && stops && t.SlotName() == name {
				name = string(t.ID)
			}
		}
		t, r := c.s.FindTask(name)
		if r != nil {
			return nil, r
		}
		st, err := model.ParseTaskState(words[1])
		n, _ := c.s.Node(t.Node)
		status := model.TaskStatus{State: st, At: c.now}
		if has("ready") {
			status.Message = model.ReadyMessage
		}
		if has("lingering") {
			status.Cause = model.CauseLingering.Of("")
		}
		if has("ailing") {
			status.Cause = model.CauseUnhealthy.Of("")
		}
		report := state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Epoch: n.Epoch, Status: status, SlotInherits: true}
		return []state.Command{report}, err
	}
	if verb == "attach" || verb == "detach" || verb == "drain" {
		cmd, err := c.attach(verb, name, args)
		return []state.Command{cmd}, err
	}
	v, r := c.s.FindService(name)
	if r != nil {
		return nil, r
	}
	switch verb {
	case "service update":
		spec, err := c.serviceSpec(v.Spec, args)
		return []state.Command{state.UpdateService{ID: v.ID, Spec: spec, KeepsRun: orchestrator.KeepsRun(c.s, v, spec)}}, err
	case "service rollback":
		keepsRun := v.Previous != nil && orchestrator.KeepsRun(c.s, v, *v.Previous)
		return []state.Command{state.RollbackService{ID: v.ID, KeepsRun: keepsRun}}, nil
	case "service rm":
		return []state.Command{state.RemoveService{ID: v.ID}}, nil
	}
	return nil, fmt.Errorf("unknown command %q", verb)
}
