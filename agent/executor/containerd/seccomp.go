package containerd

import (
	"math/bits"
	"slices"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// The OCI runtime compiles the seccomp filter at each start, exec and health check. Docker's profile has a rule for
// nearly each address family that socket(2) may get, and libseccomp needs as long for these as for all other rules.

// familyLimit is above all address families of Linux. A rule for a higher number would stay as it is.
const familyLimit = 64

// familySet has a bit for each address family.
type familySet uint64

func (s familySet) size() int { return bits.OnesCount64(uint64(s)) }

// seccompFilter returns a filter with the verdicts of Docker's default profile for a container.
func seccompFilter(container *specs.Spec) (*specs.LinuxSeccomp, error) {
	filter, err := seccomp.GetDefaultProfile(container)
	if err != nil {
		return nil, err
	}
	filter.Syscalls = mergeSocketRules(filter.Syscalls)
	return filter, nil
}

// mergeSocketRules replaces the rules that allow address families by fewer rules with masks.
func mergeSocketRules(rules []specs.LinuxSyscall) []specs.LinuxSyscall {
	var allowed familySet
	var merged []specs.LinuxSyscall
	for _, rule := range rules {
		if families := allowedFamilies(rule); families != 0 {
			allowed |= families
		} else {
			merged = append(merged, rule)
		}
	}
	for left := allowed; left != 0; {
		pattern := widestPattern(allowed, left)
		merged = append(merged, pattern.rule())
		left &^= pattern.families()
	}
	return merged
}

// allowedFamilies returns the families that a rule allows. The set is empty if the rule does anything else.
func allowedFamilies(rule specs.LinuxSyscall) familySet {
	if !slices.Equal(rule.Names, []string{"socket"}) || rule.Action != specs.ActAllow || len(rule.Args) != 1 {
		return 0
	}
	switch arg := rule.Args[0]; {
	case arg.Index != 0 || arg.Value >= familyLimit:
		return 0
	case arg.Op == specs.OpEqualTo:
		return 1 << arg.Value
	case arg.Op == specs.OpLessThan:
		return 1<<arg.Value - 1
	}
	return 0
}

// familyPattern matches the numbers that differ from value only in the ignored bits, which are 0 in value.
type familyPattern struct{ value, ignored uint64 }

// widestPattern returns a pattern with only allowed families, and with as many of the wanted families as possible.
func widestPattern(allowed, wanted familySet) (best familyPattern) {
	most := 0
	for ignored := range uint64(familyLimit) {
		for value := range uint64(familyLimit) {
			if value&ignored != 0 {
				continue
			}
			pattern := familyPattern{value, ignored}
			families := pattern.families()
			if gain := (families & wanted).size(); families&^allowed == 0 && gain > most {
				best, most = pattern, gain
			}
		}
	}
	return best
}

func (p familyPattern) families() familySet {
	set := familySet(1) << p.value
	for bit := uint64(1); bit < familyLimit; bit <<= 1 {
		if p.ignored&bit != 0 {
			set |= set << bit // each family so far, with this bit added
		}
	}
	return set
}

// rule compares all high bits, too. Otherwise it would allow families that Linux may get later.
func (p familyPattern) rule() specs.LinuxSyscall {
	return specs.LinuxSyscall{
		Names: []string{"socket"}, Action: specs.ActAllow,
		Args: []specs.LinuxSeccompArg{{Op: specs.OpMaskedEqual, Value: ^p.ignored, ValueTwo: p.value}},
	}
}
