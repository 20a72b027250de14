package planner

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
)

// Each option that a waiting slot names is accepted, and lets the slot run. A move stops no other slot for good. A user
// who keeps following the advice comes to an end.
func TestAdviceEndsTheWait(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		h := adviceHistory{history: history{t, threeNodes(t)}}
		for _, name := range adviceServices {
			h.do("service create %s replicas=1 %s constraint=node.hostname==%s", name, h.mounts(), h.node())
			h.do("settle")
			h.do("service update %s constraint=node.hostname!=none", name)
		}
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			h.step()
			h.do("advance 1m")
			for _, o := range h.c.advisedOptions() {
				h.checkOption(o)
			}
		}
		const enough = 12
		for i := 0; ; i++ {
			options := h.c.advisedOptions()
			if options == nil {
				break
			}
			if i == enough {
				t.Fatalf("the advice leads in a circle: %s", options[0].message)
			}
			o := rapid.SampledFrom(options).Draw(t, "option")
			t.Logf("following %q", o.commands)
			h.c.follow(o)
		}
	})
}

var adviceServices = []string{"a", "b", "c"}

type adviceHistory struct{ history }

func (h adviceHistory) do(format string, values ...any) {
	h.t.Logf(format, values...) // a failure prints its script
	h.c.do(format, values...)
}

func (h adviceHistory) node() string { return h.pick("node", "n1", "n2", "n3") }

func (h adviceHistory) mounts() string {
	return "volume=" + h.pick("mounts", "x", "y", "z", "x:ro", "(x,y)", "(y,z)", "(x:ro,z)", "(x:ro,y:ro)", "(x,y,z)",
		"/local/d", "(y,/local/d)")
}

func (h adviceHistory) step() {
	service, node := h.pick("service", adviceServices...), h.node()
	switch h.pick("step", "mounts", "mounts", "setting", "setting", "node", "node", "volume") {
	case "mounts":
		h.do("service update %s %s", service, h.mounts())
	case "setting":
		h.do("service update %s %s", service, h.pick("setting", "constraint=node.hostname!="+node,
			"constraint=node.hostname=="+node, "network-mode=service:a", "reserve-cpus=3", "publish=80:80@host",
			"replicas=2", "replicas=2 max-per-node=1"))
	case "node":
		h.do(h.pick("event", "node update %s availability=drain", "node lost %s", "node rm %s force", "node up %s"), node)
	case "volume":
		if n, _ := h.c.s.Node(nodeID(node)); n.Status.State == model.NodeReady {
			event := h.pick("event", "volume %s on=%s missing lost", "volume %s on=%s by=other.1", "import %s on=%s")
			h.do(event, h.pick("volume", "x", "y", "z"), node)
		}
	}
}

// checkOption follows an option in a copy of the cluster.
func (h adviceHistory) checkOption(o advisedOption) {
	c := *h.c
	c.log = nil
	c.follower = Follower{}
	c.disks.sources = maps.Clone(c.disks.sources)
	c.follow(o)
	running := c.runningSlots()
	if !running[o.slot] && !c.hasLostForgottenVolume(o) {
		h.t.Fatalf("%s\nafter %q, it does not run:\n%s", o.message, o.commands, strings.Join(c.show("tasks", ""), "\n"))
	}
	for slot := range h.c.runningSlots() {
		if !running[slot] && strings.HasPrefix(o.commands[0], "move") {
			h.t.Fatalf("%s\n%q has stopped %s:\n%s", o.message, o.commands, slot, strings.Join(c.show("tasks", ""), "\n"))
		}
	}
}

// hasLostForgottenVolume reports whether another slot has been the first to start on a volume that the option has
// forgotten, and has taken it to another node. Advice does not foresee the order in which slots start.
func (c *cluster) hasLostForgottenVolume(o advisedOption) bool {
	return slices.ContainsFunc(o.commands, func(line string) bool {
		words := strings.Fields(line)
		isTaken := func(v *model.VolumeCopy) bool {
			return v.Current() && v.Node != nodeID(strings.TrimPrefix(words[2], "on=")) && c.s.Shared().HasSlot(v)
		}
		return words[0] == "forget" && slices.ContainsFunc(c.s.Shared().Copies(words[1]), isTaken)
	})
}

// runningSlots returns the slots whose newest task runs on a node that is up.
func (c *cluster) runningSlots() map[string]bool {
	slots := map[string]bool{}
	for v := range c.s.Services() {
		for t := range c.s.TasksByService(v.ID) {
			// A sidecar may also have a task beside the owner's successor, whose wait has advice of its own.
			if t.Wanted() && t.Status.Why().Code != model.CauseOwner {
				slots[t.SlotName()] = t.Status.State == model.TaskRunning && !c.s.Lost(t)
			}
		}
	}
	maps.DeleteFunc(slots, func(_ string, runs bool) bool { return !runs })
	return slots
}

// advisedOption is one way to end the wait of a slot.
type advisedOption struct {
	slot, message string
	commands      []string // in the language of scripts
}

var advisedCommand = regexp.MustCompile("`swarmnet (?:volume (move|forget) (\\S+) (\\S+)|" +
	"service release (--stop )?(?:--node (\\S+) )?(\\S+))`")

func (c *cluster) advisedOptions() (options []advisedOption) {
	for _, p := range orchestrator.WaitingSlots(c.s) {
		for text := range strings.SplitSeq(p.Cause.Advice, "; ") {
			o := advisedOption{slot: p.Cause.Subject, message: p.Reason}
			for _, words := range advisedCommand.FindAllStringSubmatch(text, -1) {
				o.commands = append(o.commands, scriptCommand(words))
			}
			if o.commands != nil {
				options = append(options, o)
			}
		}
	}
	return options
}

// scriptCommand translates a match of advisedCommand.
func scriptCommand(words []string) string {
	verb, volume, volumeNode, stop, node, slot := words[1], words[2], words[3], words[4], words[5], words[6]
	switch verb {
	case "move":
		return fmt.Sprintf("move %s to=%s", volume, volumeNode)
	case "forget":
		return fmt.Sprintf("forget %s on=%s", volume, volumeNode)
	}
	line := "release " + slot
	if stop != "" {
		line += " stop=yes"
	}
	if node != "" {
		line += " to=" + node
	}
	return line
}

func (c *cluster) follow(o advisedOption) {
	for _, line := range o.commands {
		var d datadriven.TestData
		d.Cmd, d.CmdArgs, _ = datadriven.ParseLine(line)
		if answer := c.command(&d); answer != "" {
			c.t.Fatalf("%s\n%s is %s", o.message, line, answer)
		}
		c.advance(time.Minute)
	}
}
