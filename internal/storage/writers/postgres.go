package writers

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/model"
)

// PostgreSQL locks its data directory by a process id and System V shared memory. Neither is visible from another
// container, so a second server starts and corrupts the data. A server is recognised by its command, because the
// directory may still be empty, and because clients and backup jobs have the same image.
//
// Add no further launcher or database here. These patterns only approximate a shell, so each addition risks a wrong
// guess. Other programs get the same protection by the label swarmnet.exclusive.

const (
	defaultPostgresDir = "/var/lib/postgresql/data"
	// unknown stands for text that only the running script has.
	unknown = "$?"
	// These bound the work for scripts that call themselves, or double their variables.
	maxScripts  = 16
	maxCommands = 10_000
	maxValue    = 4096
)

// Program is what a task runs.
type Program struct {
	Args []string // with the entrypoint
	Env  []string // KEY=VALUE; later entries take precedence
	Dir  string
	// Script returns the text of a shell script by its absolute path in the image, or "". It may be nil.
	Script func(file string) string
}

var postgresImage = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(^|/)(postgres|postgresql|postgis|timescaledb|timescaledb-ha|pgvector)$`)
})

// Presumed returns the program of a task as far as its spec tells. Managers use it, because they have no images.
func Presumed(spec model.TaskSpec) Program {
	p := Program{Args: spec.Command, Env: spec.Env, Dir: spec.Dir}
	c := spec.Container
	if c == nil {
		return p
	}
	p.Args = slices.Concat(c.Entrypoint, c.Args)
	image, _ := model.ParseImage(c.Image)
	onlyOptions := len(p.Args) == 0 || isOption(p.Args[0])
	switch name := image.Repository(); {
	case !onlyOptions || !postgresImage().MatchString(name):
	case strings.Contains(name, "bitnami"):
		p.Args = []string{"/opt/bitnami/scripts/postgresql/run.sh"}
	default:
		p.Args = append([]string{"postgres"}, p.Args...)
	}
	return p
}

// PostgresDir returns the data directory of the PostgreSQL server that the program starts. It returns "" if there is
// no server, or if a script computes the directory.
func (p Program) PostgresDir() string {
	s := search{Program: p, env: map[string]string{}}
	for _, entry := range p.Env {
		s.assign(entry)
	}
	dir := s.command(p.Args)
	if dir == "" || strings.ContainsAny(dir, "$`") {
		return ""
	}
	return s.absolute(dir)
}

// search follows a command through wrappers and scripts. Its methods return the server's directory, or "".
type search struct {
	Program
	env               map[string]string
	scripts, commands int
}

// wrappers run their arguments. The value is the number of operands before the command.
var wrappers = map[string]int{
	"": 0, "exec": 0, "env": 0, "export": 0, "then": 0, "else": 0, "do": 0, "nohup": 0, "setpriv": 0,
	"tini": 0, "dumb-init": 0, "gosu": 1, "su-exec": 1, "runuser": 1, "sudo": 1,
}

var (
	shells        = []string{"sh", "bash", "ash", "dash", "su"}
	scriptOption  = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)
	programName   = regexp.MustCompile(`^[a-z./]`)
	bitnamiServer = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^/opt/bitnami/scripts/postgresql(-repmgr)?/run\.sh$`)
	})
)

func isOption(word string) bool { return strings.HasPrefix(word, "-") }

func withoutOptions(words []string) []string {
	for len(words) > 0 && isOption(words[0]) {
		words = words[1:]
	}
	return words
}

func (s *search) command(words []string) string {
	s.commands++
	if len(words) == 0 || s.commands > maxCommands {
		return ""
	}
	_, name := path.Split(words[0])
	args := words[1:]
	operands, wraps := wrappers[name]
	switch {
	case assignment.MatchString(words[0]):
		s.assign(words[0])
		return s.command(args)
	case wraps:
		args = withoutOptions(args)
		return s.command(withoutOptions(args[min(operands, len(args)):]))
	case slices.Contains(shells, name):
		if i := slices.IndexFunc(args, scriptOption.MatchString); i >= 0 && i+1 < len(args) {
			return s.script(args[i+1], nil)
		}
		if name == "su" { // its operand is a user
			return ""
		}
		return s.command(withoutOptions(args))
	case name == "postgres" && len(args) > 0 && programName.MatchString(args[0]):
		return "" // a branch of an entrypoint that these arguments do not take
	case name == "postgres", name == "postmaster", name == "pg_ctl" && slices.Contains(args, "start"):
		return s.server(args)
	case bitnamiServer().MatchString(words[0]):
		volume := cmp.Or(s.env["POSTGRESQL_VOLUME_DIR"], "/bitnami/postgresql")
		return cmp.Or(s.env["POSTGRESQL_DATA_DIR"], volume+"/data")
	case name == "docker-entrypoint.sh" && len(args) > 0 && isOption(args[0]) && s.env["PGDATA"] != "":
		return s.server(args) // the official image puts postgres before options
	}
	dir := s.script(s.read(words[0]), args)
	if dir == "" && strings.Contains(name, "entrypoint") { // by convention, it runs its arguments
		return s.command(args)
	}
	return dir
}

// server takes the arguments of postgres or pg_ctl.
func (s *search) server(args []string) string {
	var option, setting string
	for i, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		switch {
		case slices.Contains([]string{"--help", "-?", "--version", "-V", "--describe-config", "-C"}, arg):
			return ""
		case (arg == "-D" || arg == "--pgdata") && i+1 < len(args):
			option = args[i+1]
		case strings.HasPrefix(arg, "-D"):
			option = arg[2:]
		case key == "--pgdata":
			option = value
		case strings.HasSuffix(strings.ReplaceAll(key, "-", "_"), "data_directory"):
			setting = value
		}
	}
	return cmp.Or(setting, option, s.env["PGDATA"], defaultPostgresDir)
}

// script searches a shell script. If it has arguments, they may choose a branch, such as a backup. So only the commands
// count that get them.
func (s *search) script(text string, args []string) string {
	if text == "" || s.scripts == maxScripts {
		return ""
	}
	s.scripts++
	for _, words := range commands(text) {
		for i, word := range words {
			words[i] = reference.ReplaceAllStringFunc(word, s.variable)
		}
		if i := slices.Index(words, "$@"); i >= 0 {
			words = slices.Concat(words[:i], args, words[i+1:])
		} else if len(args) > 0 && !onlyAssigns(words) {
			continue
		}
		if dir := s.command(words); dir != "" {
			return dir
		}
	}
	return ""
}

func (s *search) assign(entry string) {
	name, value, _ := strings.Cut(entry, "=")
	if len(value) > maxValue {
		value = unknown
	}
	s.env[name] = value
}

// variable returns the value of $NAME, ${NAME}, ${NAME:-DEFAULT} or ${NAME:=DEFAULT}.
func (s *search) variable(text string) string {
	text = strings.Trim(text, "${}")
	if text == "@" {
		return "$@"
	}
	name, fallback, _ := strings.Cut(strings.Replace(text, ":=", ":-", 1), ":-")
	return cmp.Or(s.env[name], fallback, unknown)
}

// read returns the script that a command names, or "".
func (s *search) read(command string) string {
	if s.Script == nil {
		return ""
	}
	if !strings.Contains(command, "/") {
		for dir := range strings.SplitSeq(s.env["PATH"], ":") {
			if text := s.Script(s.absolute(path.Join(dir, command))); text != "" {
				return text
			}
		}
	}
	return s.Script(s.absolute(command))
}

func (s *search) absolute(file string) string {
	if path.IsAbs(file) {
		return path.Clean(file)
	}
	return path.Join("/", s.Dir, file)
}
