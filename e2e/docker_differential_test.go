package e2e

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// difference is a fact on which two versions disagree. A fact that one of them lacks is empty.
type difference struct{ fact, was, is string }

func (d difference) String() string { return fmt.Sprintf("%s: was %q, is %q", d.fact, d.was, d.is) }

// intention is a difference that is made on purpose.
type intention struct {
	difference
	reason  string
	command string   // a part of the command lines that must warn of it
	warning string   // a part of that warning
	only    []string // the stages that show it; nil stands for all
	// changesService is set if only a redeploy must warn, because a new service gets what its file asks for.
	changesService bool
}

// intended lists the differences from the latest release. A new release empties it.
var intended []intention

// intendedKinds matches differences that many services show, and that need no warning. A new release empties it, too.
var intendedKinds = []*regexp.Regexp{
	// The managers place tasks by their bind mounts, so a deploy does not write its choice into the spec.
	regexp.MustCompile(`Placement\.Constraints\S*: was "\W*node\.id==\(id\)\W*", is ""$`),
	regexp.MustCompile(`swarmnet\.bind-node\]?: was .*, is ""$`),
	regexp.MustCompile(`NodeLoss\.Action: was "wait", is ""$`),
	// A task goes to the node that has its relative paths, and must not create them on another one.
	regexp.MustCompile(`swarmnet\.relative-binds\]: was "", is `),
	regexp.MustCompile(`plan of .*Mounts\[/settings\]\.CreateSource: was "true", is ""$`),
	// This file has network_mode: host, which is refused instead of ignored.
	regexp.MustCompile(`^(status|plan) of .*applications/searxng\.yml: .*, is "1?"$`),
}

// These are the stages at which two versions are compared.
const (
	onNewCluster  = "on a new cluster"
	afterUpgrade  = "after the upgrade"
	afterRedeploy = "after the upgrade and a redeploy"
)

// comparison is the result of compareVersions.
type comparison struct {
	found     map[string][]difference // by stage
	stderr    []commandOutput         // of the newer version's commands
	redeploys []commandOutput         // those of them that followed the upgrade
}

// compareVersions gives the same inputs to a cluster of each version. Then it upgrades the older cluster, and deploys
// the unchanged stacks again.
func compareVersions(t *testing.T, older, newer string) comparison {
	in := newInputs(t)
	c := comparison{found: map[string][]difference{}}
	var fresh facts
	var level string
	passed := t.Run("new", func(t *testing.T) { // a test has only one lab
		s := upSubject(t, newer, in)
		fresh = s.factsAfter(in.commands)
		level = s.output(printLevel)
		c.stderr = s.stderr
	})
	if !passed {
		t.FailNow()
	}
	t.Logf("%d command lines, %d facts", len(in.commands), len(fresh))

	s := upSubject(t, older, in)
	c.found[onNewCluster] = differencesOf(s.factsAfter(in.commands), fresh)
	redeployed := s.factsAfter(in.deploys())
	atRest := s.factsAfter(nil)
	s.upgrade(newer, level)
	c.found[afterUpgrade] = differencesOf(atRest, s.factsAfter(nil))
	c.found[afterRedeploy] = differencesOf(redeployed, s.factsAfter(in.deploys()))
	c.stderr = append(c.stderr, s.stderr...)
	c.redeploys = s.stderr
	return c
}

// differencesOf compares facts. An object that one side lacks is one difference, however many fields it has.
func differencesOf(was, is facts) (out []difference) {
	all := maps.Clone(is)
	maps.Copy(all, was)
	for _, fact := range slices.Sorted(maps.Keys(all)) {
		object, _, isField := strings.Cut(fact, fieldMark)
		covered := isField && was[object] != is[object]
		if was[fact] != is[fact] && !covered {
			out = append(out, difference{fact, was[fact], is[fact]})
		}
	}
	return out
}

// allWarn checks that each command line that contains a text has printed a warning.
func allWarn(t *testing.T, outputs []commandOutput, command, warning string) {
	t.Helper()
	ran := false
	for _, out := range outputs {
		if !strings.Contains(out.line, command) {
			continue
		}
		ran = true
		if warning == "" || !strings.Contains(out.text, warning) {
			t.Errorf("%s does not warn %q:\n%s", out.line, warning, out.text)
		}
	}
	if !ran {
		t.Errorf("no command line contains %q", command)
	}
}

func TestE2ESameInputsMeanTheSameAsInTheRelease(t *testing.T) {
	slow(t)
	c := compareVersions(t, releasedProgram(t, "SWARMNET_RELEASE"), binary)
	for stage, found := range c.found {
		for _, want := range intended {
			if want.only != nil && !slices.Contains(want.only, stage) {
				continue
			}
			if !slices.Contains(found, want.difference) {
				t.Errorf("%s, an intended difference does not occur: %s (%s)", stage, want.difference, want.reason)
			}
			found = slices.DeleteFunc(found, func(d difference) bool { return d == want.difference })
		}
		for _, kind := range intendedKinds {
			isOfKind := func(d difference) bool { return kind.MatchString(d.String()) }
			if stage == onNewCluster && !slices.ContainsFunc(found, isOfKind) {
				t.Errorf("%s, no difference matches %s", stage, kind)
			}
			found = slices.DeleteFunc(found, isOfKind)
		}
		for _, d := range found {
			t.Errorf("%s: %s", stage, d)
		}
	}
	for _, want := range intended {
		outputs := c.stderr
		if want.changesService {
			outputs = c.redeploys
		}
		allWarn(t, outputs, want.command, want.warning)
	}
}

func TestE2ELabelThatTakesEffectInLevel6GetsAWarning(t *testing.T) {
	slow(t)
	c := compareVersions(t, releasedProgram(t, "SWARMNET_LEVEL5"), binary)
	policy := difference{"service guarded_db" + fieldMark + "Spec.AllowFrom[0]", "", "192.0.2.0/24"}
	if slices.Contains(c.found[afterUpgrade], policy) || !slices.Contains(c.found[afterRedeploy], policy) {
		t.Errorf("only the redeploy must set the policy: %v", c.found)
	}
	allWarn(t, c.redeploys, "-c guarded.yml", "now takes effect")
}
