package project

import (
	"io/fs"
	"os"
	"slices"
	"strings"
)

// Line is a command line of Compose. The launcher reads only as much of it as builds need.
type Line struct {
	Global []string // the flags before the verb, as --NAME=VALUE
	Verb   string
	Args   []string
}

func (l Line) words() []string { return l.with(l.Verb, l.Args...) }

// with returns the arguments of another command for the same project.
func (l Line) with(verb string, args ...string) []string {
	return slices.Concat(l.Global, []string{verb}, args)
}

// The flags of up, create, run and build that take a value.
const (
	shortWithValue = "elmptuvw"
	longWithValue  = `attach build-arg builder cap-add cap-drop entrypoint env env-from-file exit-code-from label labels
		memory name no-attach progress provenance publish pull sbom scale ssh timeout user volume volumes wait-timeout
		workdir`
)

// takesNext reports whether the argument after a flag is its value.
func (l Line) takesNext(flag string) bool {
	if name, long := strings.CutPrefix(flag, "--"); long {
		isSwitch := l.Verb == "build" && name == "pull"
		return !isSwitch && slices.Contains(strings.Fields(longWithValue), name)
	}
	switches := map[string]string{"up": "w", "run": "t"}[l.Verb] // --watch and --tty
	first := strings.IndexFunc(flag, func(r rune) bool {
		return strings.ContainsRune(shortWithValue, r) && !strings.ContainsRune(switches, r)
	})
	return first == len(flag)-1
}

// parse returns the positions of the verb's flags, and the services that it names.
func (l Line) parse() (flags []int, services []string) {
	for i := 0; i < len(l.Args); i++ {
		switch arg := l.Args[i]; {
		case strings.HasPrefix(arg, "-"):
			flags = append(flags, i)
			if l.takesNext(arg) {
				i++
			}
		case l.Verb == "run" || l.Verb == "exec": // the rest is for the container
			return flags, []string{arg}
		default:
			services = append(services, arg)
		}
	}
	return flags, services
}

func turnsOn(arg, flag string) bool { return arg == flag || arg == flag+"=true" }

func (l Line) has(flag string) bool {
	flags, _ := l.parse()
	ofVerb := slices.ContainsFunc(flags, func(i int) bool { return turnsOn(l.Args[i], flag) })
	return ofVerb || slices.Contains(l.Global, flag+"=true")
}

// NeedsNode reports whether the command may ask an engine.
func (l Line) NeedsNode() bool {
	onlyReadsFiles := l.Verb == "config" && !l.has("--resolve-image-digests") && !l.has("--lock-image-digests")
	return !onlyReadsFiles && l.Verb != "version" && !l.has("--help")
}

// mayBuild reports whether the command builds the images that are missing, or all of them.
func (l Line) mayBuild() bool {
	onlyShows := l.has("--dry-run") || l.has("--print") || l.has("--check")
	return slices.Contains([]string{"build", "create", "run", "up"}, l.Verb) && !onlyShows
}

func (l Line) asksForBuild() bool { return l.Verb == "build" || l.has("--build") }

// readsStream reports whether one of the files can be read only once.
func (l Line) readsStream() bool {
	return slices.ContainsFunc(l.Global, func(flag string) bool {
		name, path, _ := strings.Cut(flag, "=")
		info, err := os.Stat(path)
		isStream := path == "-" || (err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0)
		return isStream && (name == "--file" || name == "--env-file")
	})
}

// withoutBuild returns the line for the node, which has the built images by now.
func (l Line) withoutBuild() Line {
	flags, _ := l.parse()
	var args []string
	if l.Verb != "run" && !l.has("--watch") && !l.has("-w") { // these two refuse the flag
		args = append(args, "--no-build")
	}
	for i, arg := range l.Args {
		if !turnsOn(arg, "--build") || !slices.Contains(flags, i) {
			args = append(args, arg)
		}
	}
	l.Args = args
	return l
}
