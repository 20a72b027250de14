package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Script is a run that can be repeated. Its text has the seed of all delays, and then one step on each line:
//
//	seed 1234
//	0 cluster managers=3 workers=2
//	17 stop-daemon node=n3 for=12s pause=1.5s
//
// An argument that is left out has its default. So a script keeps its meaning when an action gets a further choice.
type Script struct {
	Seed  uint64
	Steps []Step
}

// Step is one action. Its number seeds the delays from then on, so that they depend less on the steps before it.
type Step struct {
	Number int
	Action string
	Args   []Arg
}

// Arg is a choice of an action.
type Arg struct{ Name, Value string }

func (s Step) String() string {
	text := fmt.Sprint(s.Number, " ", s.Action)
	for _, a := range s.Args {
		text += " " + a.Name + "=" + a.Value
	}
	return text
}

func (s Script) String() string {
	text := fmt.Sprintln("seed", s.Seed)
	for _, step := range s.Steps {
		text += step.String() + "\n"
	}
	return text
}

// ParseScript reads the text of a script. Lines that begin with # are comments.
func ParseScript(text string) (s Script, _ error) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		var err error
		switch {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case len(words) == 2 && words[0] == "seed":
			s.Seed, err = strconv.ParseUint(words[1], 10, 64)
		default:
			var step Step
			step, err = parseStep(words)
			s.Steps = append(s.Steps, step)
		}
		if err != nil {
			return Script{}, fmt.Errorf("%q: %w", strings.TrimSpace(line), err)
		}
	}
	isCluster := func(step Step) bool { return step.Action == clusterAction }
	if len(s.Steps) == 0 || !isCluster(s.Steps[0]) || slices.ContainsFunc(s.Steps[1:], isCluster) {
		return Script{}, fmt.Errorf("the first step, and no other, must be %s", clusterAction)
	}
	return s, nil
}

func parseStep(words []string) (Step, error) {
	number, err := strconv.Atoi(words[0])
	if err != nil || len(words) < 2 {
		return Step{}, fmt.Errorf("expected a number and an action")
	}
	step := Step{Number: number, Action: words[1]}
	if step.Action != clusterAction && actionNamed(step.Action) == nil {
		return Step{}, fmt.Errorf("there is no action %s", step.Action)
	}
	for _, word := range words[2:] {
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			return Step{}, fmt.Errorf("expected NAME=VALUE instead of %s", word)
		}
		step.Args = append(step.Args, Arg{name, value})
	}
	return step, nil
}

// chooser makes the choices of one step, and records those that differ from their defaults.
type chooser struct {
	draw  *rand.Rand // nil if the choices are given
	given []Arg
	taken Step
	asked map[string]int
}

// choose returns a value that was given or drawn, or "" for the default. A repeated name gets a number.
func (c *chooser) choose(name, fallback string, draw func(*rand.Rand) string) string {
	c.asked[name]++
	if n := c.asked[name]; n > 1 {
		name += strconv.Itoa(n)
	}
	value := fallback
	if c.draw != nil {
		value = draw(c.draw)
	} else if i := slices.IndexFunc(c.given, func(a Arg) bool { return a.Name == name }); i >= 0 {
		value = c.given[i].Value
	}
	if value != fallback {
		c.taken.Args = append(c.taken.Args, Arg{name, value})
	}
	return value
}

// pick chooses one of the options by its text. The first is the default.
func pick[T any](d *driver, name string, options ...T) T {
	return pickBy(d, name, options, func(o T) string { return fmt.Sprint(o) })
}

func pickBy[T any](d *driver, name string, options []T, text func(T) string) T {
	value := d.choose(name, text(options[0]), func(r *rand.Rand) string { return text(options[r.IntN(len(options))]) })
	return options[max(0, slices.IndexFunc(options, func(o T) bool { return text(o) == value }))]
}

// flag is false by default, and true in one of so many draws.
func (c *chooser) flag(name string, oneIn int) bool {
	draw := func(r *rand.Rand) string { return strconv.FormatBool(r.IntN(oneIn) == 0) }
	return c.choose(name, "false", draw) == "true"
}

// duration is from by default.
func (c *chooser) duration(name string, from, to time.Duration) time.Duration {
	draw := func(r *rand.Rand) string {
		return (from + time.Duration(r.Int64N(int64(to-from+1)))).Round(10 * time.Millisecond).String()
	}
	d, _ := time.ParseDuration(c.choose(name, from.String(), draw))
	return max(from, d)
}
