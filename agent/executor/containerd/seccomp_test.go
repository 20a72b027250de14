package containerd

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func isSocketRule(rule specs.LinuxSyscall) bool { return slices.Contains(rule.Names, "socket") }

// allowsFamily follows seccomp_rule_add(3). TestContainersGetDockersAddressFamilies asks the kernel.
func allowsFamily(t *testing.T, rules []specs.LinuxSyscall, family uint64) bool {
	differs := func(arg specs.LinuxSeccompArg) bool {
		switch {
		case arg.Index != 0:
			return true // the other arguments have other values
		case arg.Op == specs.OpEqualTo:
			return family != arg.Value
		case arg.Op == specs.OpLessThan:
			return family >= arg.Value
		case arg.Op != specs.OpMaskedEqual:
			t.Fatalf("the test does not know %s", arg.Op)
		}
		return family&arg.Value != arg.ValueTwo
	}
	return slices.ContainsFunc(rules, func(rule specs.LinuxSyscall) bool {
		return isSocketRule(rule) && rule.Action == specs.ActAllow && !slices.ContainsFunc(rule.Args, differs)
	})
}

func compareVerdicts(t *testing.T, original, merged []specs.LinuxSyscall) {
	t.Helper()
	for low := range uint64(2 * familyLimit) {
		for shift := 7; shift <= 64; shift++ { // the last shift adds no bit
			family := low | 1<<shift
			if got, want := allowsFamily(t, merged, family), allowsFamily(t, original, family); got != want {
				t.Fatalf("family %#x is allowed: %v, want %v", family, got, want)
			}
		}
	}
}

func TestSeccompFilterHasDockersVerdictsWithFewerRules(t *testing.T) {
	container := &specs.Spec{Process: &specs.Process{Capabilities: &specs.LinuxCapabilities{}}}
	dockers, err := seccomp.GetDefaultProfile(container)
	if err != nil {
		t.Fatal(err)
	}
	ours, err := seccompFilter(container)
	if err != nil {
		t.Fatal(err)
	}
	compareVerdicts(t, dockers.Syscalls, ours.Syscalls)

	all := len(ours.Syscalls)
	ours.Syscalls = slices.DeleteFunc(ours.Syscalls, isSocketRule)
	dockers.Syscalls = slices.DeleteFunc(dockers.Syscalls, isSocketRule)
	if !reflect.DeepEqual(ours, dockers) {
		t.Error("the filters differ in more than their rules for socket")
	}
	if count := all - len(ours.Syscalls); count > 13 {
		t.Errorf("%d rules for socket, want at most 13: each slows down all health checks", count)
	}
}

// A later profile may have other families and other kinds of rules.
func TestMergingSocketRulesKeepsAnyVerdicts(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 0))
		var rules []specs.LinuxSyscall
		for range r.IntN(60) {
			action, arg := specs.ActAllow, specs.LinuxSeccompArg{Op: specs.OpEqualTo, Value: r.Uint64N(familyLimit + 8)}
			switch r.IntN(20) {
			case 0:
				arg.Op = specs.OpLessThan
			case 1:
				arg.Index = 1
			case 2:
				action = specs.ActErrno
			}
			rules = append(rules,
				specs.LinuxSyscall{Names: []string{"socket"}, Action: action, Args: []specs.LinuxSeccompArg{arg}})
		}
		compareVerdicts(t, rules, mergeSocketRules(rules))
	}
}
