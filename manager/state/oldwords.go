package state

import (
	"regexp"
	"slices"
	"strings"
)

// wordingLevel is the level from which no manager compares the words of refusals.
const wordingLevel = 5

var (
	oldPhrases = strings.NewReplacer(
		"floating IP", "floating address", "virtual IPs", "virtual addresses", "even first byte", "even first octet",
		"are mutually exclusive", "exclude each other",
		"expected a letter or digit,", "a letter or digit is wanted,",
		"expected [REGISTRY/]NAME[:TAG],", "[REGISTRY/]NAME[:TAG] is wanted,",
		"expected some of r, w and m", "some of r, w and m are wanted",
		"expected a path within the volume, such as a/b", "a path within the volume, such as a/b, is wanted")
	expectation = regexp.MustCompile(`: expected (.*)$`)
	// wasSandbox matches the phrases in which level 4 says "sandbox". In other refusals, it says "container", too.
	wasSandbox = regexp.MustCompile(strings.Join([]string{
		`container \S+ (on node|is on another node|is on network|has joined service)`,
		`containers (join|could join|have joined|of an external service|are not the managers')`,
		`no container (can be on|could join|of node)`,
		`(id of a|which a|only a|publish it with the) container`,
	}, "|"))
)

// inOldWords returns results in the words of level 4. Those are stored below wordingLevel, because an older manager may
// yet restore this state from a snapshot, and be quarantined for other words.
func inOldWords(results []Result) []Result {
	results = slices.Clone(results)
	for i, r := range results {
		if r.Err != nil {
			text := expectation.ReplaceAllString(oldPhrases.Replace(r.Err.Message), ": $1 is wanted")
			text = wasSandbox.ReplaceAllStringFunc(text, sayingSandbox)
			results[i].Err = &Rejection{Code: r.Err.Code, Message: text}
		}
	}
	return results
}

// sayingSandbox replaces only the first "container" of a phrase, because a name may follow.
func sayingSandbox(phrase string) string {
	if rest, plural := strings.CutPrefix(phrase, "containers"); plural {
		return "sandboxes" + rest
	}
	return strings.Replace(phrase, "container", "sandbox", 1)
}
