package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

func compareNames(a, b string) int { return cmp.Compare(ordered.NaturalKey(a), ordered.NaturalKey(b)) }

// mostListed is the number of names that a finding lists.
const mostListed = 5

// few lists the first of some texts in order, each once.
func few(texts []string) string {
	texts = slices.Compact(slices.SortedFunc(slices.Values(texts), compareNames))
	if len(texts) > mostListed {
		return fmt.Sprintf("%s and %d more", strings.Join(texts[:mostListed], ", "), len(texts)-mostListed)
	}
	return strings.Join(texts, ", ")
}

// names lists the names of some nodes.
func (in Input) names(ids ...model.NodeID) string {
	var names []string
	for _, id := range ids {
		n, _ := in.View.Node(id)
		names = append(names, cmp.Or(n.Name(), model.ShortID(id)))
	}
	return few(names)
}

// ref returns a node's name for a command, or its id if another node has that name, too.
func (in Input) ref(n model.Node) string { return volumeplacement.In(in.View).Name(n.ID) }

// command returns a command line for a cure. It quotes the arguments for a shell, because users paste it.
func command(args ...string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.,/:=@+", r)
	}
	var words []string
	for _, a := range args {
		if a == "" || strings.ContainsFunc(a, special) {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		words = append(words, a)
	}
	return "`" + strings.Join(words, " ") + "`"
}

// update returns the command line that updates a service.
func update(s model.Service, flags ...string) string {
	return command(slices.Concat([]string{"swarmnet", "service", "update"}, flags, []string{s.Spec.Name})...)
}
