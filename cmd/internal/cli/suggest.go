package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/internal/util/spelling"
)

// commandAdvice has the advice for commands that beginners expect, by their path without "swarmnet".
var commandAdvice = map[string]string{
	"status":          "`swarmnet service ls` and `swarmnet node ls` show the cluster, and `swarmnet doctor` its faults",
	"up":              "did you mean `swarmnet compose up`, `swarmnet stack deploy` or `swarmnet lab up`?",
	"down":            "did you mean `swarmnet compose down`, `swarmnet stack rm` or `swarmnet lab down`?",
	"cluster ls":      "`swarmnet node ls` lists the nodes, and `swarmnet context ls` the saved clusters",
	"cluster status":  "did you mean `swarmnet cluster info`?",
	"node drain":      "use `swarmnet node update --availability drain NODE`",
	"node add":        "run the command that `swarmnet cluster join-token worker` prints on the new host",
	"service stop":    "use `swarmnet service scale SERVICE=0`",
	"service start":   "use `swarmnet service scale SERVICE=REPLICAS`",
	"service restart": "use `swarmnet service update --force SERVICE`",
	"lab shell":       "use `swarmnet lab exec NODE -- bash`",
	"lab ssh":         "use `swarmnet lab exec NODE -- bash`",
	"lab rm":          "did you mean `swarmnet lab down`?",
}

// commandSynonyms has the usual name of a subcommand by other words for it.
var commandSynonyms = map[string]string{"delete": "rm", "remove": "rm", "list": "ls", "show": "inspect", "describe": "inspect"}

// flagAdvice has the usual flag by other names for it. It applies to the commands that have that flag.
var flagAdvice = map[string]string{"port": "publish", "ports": "publish", "f": "compose-file", "file": "compose-file", "overlay": "driver overlay"}

// suggestCommand returns the advice for a word that is no subcommand of cmd.
func suggestCommand(cmd *cobra.Command, word string) string {
	if advice := dockerHint(cmd, word); advice != "" {
		return advice
	}
	if advice := commandAdvice[strings.TrimPrefix(cmd.CommandPath()+" "+word, cmd.Root().Name()+" ")]; advice != "" {
		return advice
	}
	verb := word
	if usual, ok := commandSynonyms[word]; ok {
		verb = usual
	}
	var names, withNoun []string
	for _, sub := range cmd.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		names = append(names, sub.Name())
		hasVerb := slices.ContainsFunc(sub.Commands(), func(c *cobra.Command) bool { return c.Name() == verb })
		if hasVerb {
			withNoun = append(withNoun, "`"+sub.CommandPath()+" "+verb+"`")
		}
	}
	const mostListed = 3
	switch {
	case slices.Contains(names, verb):
		return fmt.Sprintf("did you mean %q?", verb)
	case len(withNoun) > mostListed:
		return fmt.Sprintf("put a noun before it, as in `%s service %s`", cmd.CommandPath(), verb)
	case len(withNoun) > 0:
		return "did you mean " + strings.Join(withNoun, " or ") + "?"
	}
	if near := nearestName(word, names); near != "" {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return fmt.Sprintf("`%s --help` lists them", cmd.CommandPath())
}

// suggestFlag returns the flag that a user may have meant, without dashes, or "".
func suggestFlag(cmd *cobra.Command, name string) string {
	advice := flagAdvice[name]
	if advised, _, _ := strings.Cut(advice, " "); cmd.Flags().Lookup(advised) != nil {
		return advice
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	return nearestName(name, names)
}

// nearestName returns the name of which a word is a misspelling or the beginning, or "". Two edits turn most short
// words into unrelated ones, so the number of edits depends on the word's length.
func nearestName(word string, names []string) (nearest string) {
	const lettersPerEdit, mostEdits = 3, 2
	limit := min(len(word)/lettersPerEdit, mostEdits)
	for _, name := range names {
		edits := spelling.Distance(strings.ToLower(word), name)
		isBeginning := len(word) >= lettersPerEdit && strings.HasPrefix(name, word)
		if isBeginning || edits == 2 && haveSameLetters(word, name) { // two letters are swapped
			edits = 1
		}
		if edits <= limit {
			nearest, limit = name, edits-1
		}
	}
	return nearest
}

func haveSameLetters(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values([]byte(a))), slices.Sorted(slices.Values([]byte(b))))
}
