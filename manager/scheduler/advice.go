package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// This file tells users how to end the wait of a task for its data. A move copies the volumes to another node. A
// release lets the slot start without them. A command is advised only if it ends the wait in a trial (trial.go).

const (
	// maxTriedNodes limits the nodes without data of the task that get a trial.
	maxTriedNodes = 8
	// maxTriedGroup is the size of the largest group whose advice is tried. Each of its slots needs a trial, which
	// places all the others.
	maxTriedGroup = 24
)

// dataWait is the reason of a task that waits for its data node, or for a user's decision. It has no advice yet.
type dataWait struct {
	error    // has a cause
	task     *model.Task
	location volumeplacement.Home
	nodeErr  error // what is wrong with location.Node, or nil
	isApart  bool  // the task shares the network namespace of a slot on another node
}

func (w *dataWait) Unwrap() error { return w.error }

// waitError returns a dataWait. nodeErr may be nil only if the location is Undecided.
func (p *planner) waitError(t *model.Task, location volumeplacement.Home, nodeErr error) *dataWait {
	name := p.finder.Name(location.Node)
	why := fmt.Sprint(nodeErr)
	code := model.CauseAwaitsUser
	switch nodeCause := model.CauseOf(nodeErr); {
	case location.Undecided != "": // a user must choose among several nodes
		why = location.Undecided
	case nodeCause.Code == model.CauseConstraints: // only a user can resolve this, so it waits for a decision
		why = "its data is on node " + name + ", which does not meet the constraints"
	case nodeCause.Code == model.CauseVolumeLost:
		why += " on node " + name
	case errors.Is(nodeErr, state.ErrSuspectedClone):
		why += " of " + p.view.Node(location.Node).Original.String() // "it may be a clone of MACHINE"
		code = model.CauseAwaitsNode
	default:
		why = nodeCause.WithoutAdvice(why)
		code = model.CauseAwaitsNode
	}
	what := "a decision"
	if code == model.CauseAwaitsNode {
		what = "its data on node " + name
	}
	err := code.Of(t.SlotName()).Errorf("%s waits for %s (%s)", t.SlotName(), what, why)
	return &dataWait{error: err, task: t, location: location, nodeErr: nodeErr}
}

// apartError returns the dataWait of a task whose data is on location.Node, while peer, a slot whose network namespace
// it shares, is on node.
func (p *planner) apartError(t *model.Task, location volumeplacement.Home, peer string, node model.NodeID) error {
	const text = "%s waits for a decision (its data is on node %s, but it shares the network of %s on %s)"
	cause := model.CauseAwaitsUser.Of(t.SlotName())
	err := cause.Errorf(text, t.SlotName(), p.finder.Name(location.Node), peer, p.finder.Name(node))
	location.Choices = []model.NodeID{node}
	return &dataWait{error: err, task: t, location: location, isApart: true}
}

// withAdvice returns the error of a wait with the commands that end it.
func (p *planner) withAdvice(w *dataWait) error {
	cause := model.CauseOf(w)
	switch nodeCause := model.CauseOf(w.nodeErr); {
	case nodeCause.Code == model.CauseUnmounted:
		cause.Advice = nodeCause.Advice
	case errors.Is(w.nodeErr, state.ErrSuspectedClone):
		cause.Advice = "`swarmnet node confirm " + p.finder.Name(w.location.Node) +
			"` lets it start on the volumes of this machine"
	case nodeCause.Code == model.CauseVolumeLost:
		cause.Advice = p.lostDataAdvice(w, nodeCause.Subject)
	default:
		cause.Advice = p.moveOrReleaseAdvice(w)
	}
	return cause.Errorf("%v: %s", w, cause.Advice)
}

// withLossAdvice adds advice to the reason why a node cannot take a task, if the reason is a lost volume.
func (p *planner) withLossAdvice(t *model.Task, why error, node model.NodeID) error {
	c := model.CauseOf(why)
	if c.Code != model.CauseVolumeLost || p.isTrial() {
		return why
	}
	c.Advice = joinOptions(p.finder.RecoveryAdvice(c.Subject, node), p.forgetAdvice(t, node))
	return c.Errorf("%w: %s", why, c.Advice)
}

// lostDataAdvice is the advice for a task whose data node has lost a volume.
func (p *planner) lostDataAdvice(w *dataWait, volume string) string {
	// If another node has an imported backup, a release to that node is better than an empty start.
	if node := p.finder.ImportNode(w.task); node != "" {
		if r, err := p.tryRelease(w.task, node); err == nil && r.stranded == nil {
			return joinOptions("mount its disk", p.describeRelease(w.task, r))
		}
	}
	advice := p.forgetAdvice(w.task, w.location.Node)
	if advice == "" {
		advice, _ = p.releaseAdvice(w, mayStrandOthers)
	}
	return joinOptions(p.finder.RecoveryAdvice(volume, w.location.Node), advice)
}

// forgetAdvice returns the commands that give up the volumes which a node has lost of a task and its network group. It
// returns "" if the task would still wait.
func (p *planner) forgetAdvice(t *model.Task, node model.NodeID) string {
	tr := p.tryForgetting(t, node)
	if tr == nil || tr.outcomeFor(t).waits() {
		return ""
	}
	return tr.sequence() + " lets it start empty"
}

// tryForgetting returns a trial that has given up what a node has lost of a task and its network group, or nil.
func (p *planner) tryForgetting(t *model.Task, node model.NodeID) *trial {
	tr := newTrial(p.draft.View())
	for _, v := range p.servicesBeside(p.view.Service(t.Service)) {
		member := v.NextTask(t.Slot)
		if v.ID == t.Service {
			member = *t
		}
		for _, u := range v.Spec.VolumesOn(member, *p.view.Node(node)) {
			if c, _ := tr.draft.View().Volume(u.Name, node); c.Lost() && tr.forget(u.Name, node) != nil {
				return nil
			}
		}
	}
	if tr.commands == nil {
		return nil
	}
	return tr
}

// forgetFirstAdvice is for a task that a release would only bring to a node that has lost one of its volumes. It returns
// "" if giving that up does not help either.
func (p *planner) forgetFirstAdvice(w *dataWait) string {
	for _, node := range w.location.Choices {
		if p.view.Node(node) == nil {
			continue
		}
		tr := p.tryForgetting(w.task, node)
		if tr == nil {
			continue
		}
		out := tr.outcomeFor(w.task)
		var err error
		if out.waits() {
			out, err = tr.releaseUntilPlaced(w.task, node)
		}
		if err == nil && out.firstWithoutWayOut() == nil {
			return joinOptions("mount the disk that "+p.finder.Name(node)+" has lost", p.describeRelease(w.task, triedRelease{tr, out, node}))
		}
	}
	return ""
}

// moveOrReleaseAdvice names a move first, because that keeps the data. If a move is possible, it does not name a release
// that would take the data from other slots.
func (p *planner) moveOrReleaseAdvice(w *dataWait) string {
	t := w.task
	if p.finder.IsGroupLargerThan(t, maxTriedGroup) {
		volume := p.view.Service(t.Service).Spec.VolumesOn(*t, model.Node{})[0].Name
		return "`swarmnet volume move " + volume + " NODE` takes the data along, if its node is up; " +
			"`swarmnet service release --stop " + t.SlotName() + "` lets all that share its volumes start empty elsewhere"
	}
	move, passingRefusal := p.moveAdvice(w)
	if move != "" && (w.isApart || p.finder.SharesWithWriter(t)) {
		return move
	}
	release, obstacle := p.releaseAdvice(w, move == "")
	switch {
	case move != "" && release != "":
		return move + "; " + release
	case move != "":
		return move
	case passingRefusal != nil:
		return joinOptions(fmt.Sprintf("to keep the data, move it later (%v)", passingRefusal), release)
	case release == "":
		release = cmp.Or(p.forgetFirstAdvice(w), "provide a node for it, because a release would not help yet: "+obstacle.Error())
	}
	return joinOptions(p.finder.KeepDataAdvice(t, w.location.Node), release)
}

// joinOptions joins two pieces of advice. Either may be empty.
func joinOptions(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; or " + second
}

// sequence returns the commands of a trial as the subject of a sentence.
func (tr *trial) sequence() string {
	if len(tr.commands) == 1 {
		return tr.commands[0]
	}
	return "running " + strings.Join(tr.commands, " and then ")
}

// nodesToTry yields each node in first once. Then it yields some others that could take a task if it had no data, apart
// from those in except.
func (p *planner) nodesToTry(t *model.Task, first, except []model.NodeID) iter.Seq[model.NodeID] {
	return func(yield func(model.NodeID) bool) {
		for i, id := range first {
			if !slices.Contains(first[:i], id) && !yield(id) {
				return
			}
		}
		fresh := newTrialPlanner(p.draft.View()) // advice must not depend on what this pass has counted
		tried := 0
		for _, id := range p.finder.SuitableNodes(t) {
			if slices.Contains(first, id) || slices.Contains(except, id) || !fresh.takesAnotherSlot(t, p.nodeNumbers[id]) {
				continue
			}
			tried++
			if !yield(id) || tried == maxTriedNodes {
				return
			}
		}
	}
}

// takesAnotherSlot is checkFitAwayFromData without the bind mounts, which a command may provide.
func (p *planner) takesAnotherSlot(t *model.Task, node int) bool {
	fits := p.draft.View().CheckFit(*t, *p.nodes[node]) == nil && p.checkRoom(node, t) == nil
	return fits && (t.Spec.Placement.MaxPerNode == 0 || p.checkPinnedSlots(t, p.specGroupOf(t), node) == nil)
}

// moveAdvice returns the moves that bring all data of a task to a node on which it starts, or "". They make no other
// slot wait, so advice cannot lead in a circle. passingRefusal is set if a move is refused only for the moment.
func (p *planner) moveAdvice(w *dataWait) (advice string, passingRefusal error) {
	data := p.finder.DataToMove(w.task)
	if data == nil {
		return "", nil
	}
	var withData []model.NodeID
	for _, c := range data {
		withData = append(withData, c.Node)
	}
	for node := range p.nodesToTry(w.task, slices.Concat(w.location.Choices, withData), nil) {
		tr := newTrial(p.draft.View())
		if err := tr.moveAllData(w.task, node); err != nil {
			if passingRefusal == nil && model.CauseOf(err).Code == model.CausePassing {
				passingRefusal = err
			}
			continue
		}
		out := tr.outcomeFor(w.task)
		if out.waits() || out.stranded != nil || cmp.Or(out.node, node) != node {
			continue
		}
		found := tr.sequence() + " takes the data along"
		if !out.othersWait {
			return found, nil
		}
		advice = cmp.Or(advice, found) // a later node may suit the whole group
	}
	return advice, passingRefusal
}

var errNoMove = errors.New("no move brings the data there")

// moveAllData moves volumes until a node has all data of a task and its network group.
func (tr *trial) moveAllData(t *model.Task, node model.NodeID) error {
	var moved []string
	for {
		data := tr.finder().DataToMove(t)
		i := slices.IndexFunc(data, func(c *model.VolumeCopy) bool { return c.Node != node })
		switch {
		case data != nil && i < 0 && moved != nil:
			return nil
		case i < 0 || slices.Contains(moved, data[i].Name): // a command names only the volume, so it may take another copy
			return errNoMove
		}
		moved = append(moved, data[i].Name)
		if err := tr.move(data[i].Name, node); err != nil {
			return err
		}
	}
}

// triedRelease is a trial of releases that lets a task start.
type triedRelease struct {
	*trial
	outcome
	named model.NodeID // the node in its commands, or ""
}

// releaseAdvice returns the releases that let a task start, or else the reason why none does. If mayStrand is set, they
// may make other slots wait, provided that those waits can be ended without making any slot wait again.
func (p *planner) releaseAdvice(w *dataWait, mayStrand bool) (advice string, obstacle error) {
	// The nodes with some of its data come first, then a release that names no node, and last some named nodes. These
	// must be empty, because the task would otherwise start on the files of another slot.
	withData := p.finder.NodesWithOtherData(w.task, w.location)
	nodes := p.nodesToTry(w.task, append(slices.Clip(withData), ""), p.finder.WithData(w.task))
	describe := func(r triedRelease) string {
		if len(withData) == 0 || slices.Contains(withData, r.named) || w.isApart {
			return p.describeRelease(w.task, r)
		}
		hint := "to use the data on " + p.finder.Name(withData[0]) + ", let that node take it"
		return joinOptions(hint, p.describeRelease(w.task, r))
	}
	var stranding []triedRelease
	for node := range nodes {
		switch r, err := p.tryRelease(w.task, node); {
		case err == nil && r.stranded == nil:
			return describe(r), nil
		case err == nil:
			stranding = append(stranding, r)
		case obstacle == nil || node == "": // that of a release without a node covers all nodes
			obstacle = err
		}
	}
	for _, r := range stranding {
		stuck := r.stranded[0]
		if mayStrand {
			stuck = r.firstWithoutWayOut()
		}
		if stuck == nil {
			return describe(r), nil
		}
		obstacle = fmt.Errorf("%s would have to wait instead", stuck.SlotName())
	}
	return "", obstacle
}

// These are the values of the argument mayStrand.
const (
	mayStrandOthers = true
	strandsNobody   = false
)

// firstWithoutWayOut returns a stranded slot for which no move or release would help without stranding another, or nil.
func (out outcome) firstWithoutWayOut() *model.Task {
	for _, t := range out.stranded {
		p := newTrialPlanner(out.after)
		w, waitsForData := errors.AsType[*dataWait](p.placeStandIn(t).why)
		if !waitsForData {
			return t
		}
		if move, _ := p.moveAdvice(w); move != "" {
			continue
		}
		if release, _ := p.releaseAdvice(w, strandsNobody); release == "" {
			return t
		}
	}
	return nil
}

func (p *planner) tryRelease(t *model.Task, node model.NodeID) (triedRelease, error) {
	tr := newTrial(p.draft.View())
	out, err := tr.releaseUntilPlaced(t, node)
	return triedRelease{tr, out, node}, err
}

// releaseUntilPlaced releases the slot of a task, and then each slot of its network group that still holds it up. node
// may be empty.
func (tr *trial) releaseUntilPlaced(t *model.Task, node model.NodeID) (outcome, error) {
	var done []string
	for blocker := t; ; {
		if err := tr.release(blocker, node); err != nil {
			return outcome{}, err
		}
		done = append(done, slotIDOf(blocker))
		out := tr.outcomeFor(t)
		w, waitsForData := errors.AsType[*dataWait](out.why)
		switch {
		case waitsForData && !slices.Contains(done, slotIDOf(w.task)):
			blocker = w.task
		case out.waits():
			return out, errors.New(model.CauseOf(out.why).WithoutAdvice(out.why.Error()))
		case node != "" && cmp.Or(out.node, node) != node:
			return out, fmt.Errorf("%s would start on %s instead", t.SlotName(), tr.finder().Name(out.node))
		default:
			return out, nil
		}
	}
}

// describeRelease returns the commands that release a task, and their effect.
func (p *planner) describeRelease(t *model.Task, r triedRelease) string {
	others := slices.DeleteFunc(r.released, func(o *model.Task) bool { return slotIDOf(o) == slotIDOf(t) })
	return r.sequence() + " lets it start " + p.finder.DescribeStart(t, r.named, r.node, others)
}

// Adviser gives the same advice outside a plan: in a status, a warning or a finding.
type Adviser struct{ state *state.State }

// AdviserIn returns an Adviser for a state.
func AdviserIn(v *state.State) Adviser { return Adviser{v} }

func (a Adviser) planner() *planner { return newPlanner(state.NewDraft(a.state, trialTime)) }

// Undecided implements volumeplacement.Adviser.
func (a Adviser) Undecided(t *model.Task, location volumeplacement.Home) string {
	p := a.planner()
	return p.withAdvice(p.waitError(t, location, nil)).Error()
}

// Gather implements volumeplacement.Adviser.
func (a Adviser) Gather(tasks []*model.Task, node model.NodeID) (commands []string, _ error) {
	tr := newTrial(a.state)
	for _, t := range tasks {
		if _, err := tr.releaseUntilPlaced(t, node); err != nil {
			return nil, err
		}
	}
	return tr.commands, nil
}

// LostError explains what happens to a task whose node is down. It is model.Task.LostError, but tries the advice for a
// slot that waits for its data.
func (a Adviser) LostError(t *model.Task, nodeName string) error {
	err := t.LostError(nodeName)
	service := a.state.Shared().Service(t.Service)
	if !model.CauseOf(err).SlotWaits() || service == nil || !t.Spec.HasData() && !service.Spec.Task.HasData() {
		return err
	}
	p := a.planner()
	return p.withAdvice(p.waitError(new(service.NextTask(t.Slot)), volumeplacement.Home{Node: t.Node}, errNodeDown))
}
