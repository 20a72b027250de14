package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// inputs are the files, command lines and DNS queries that both versions get.
type inputs struct {
	t        *testing.T
	dir      string
	commands []commandLine
	names    []string
}

// commandLine is a line for the shell.
type commandLine struct {
	text string
	want outcome
}

// outcome is the result that this version must have, so that an input cannot go stale and fail in both versions alike.
type outcome int

const (
	eitherOutcome outcome = iota
	mustSucceed
	mustFail
)

const detachedDeploy = "swarmnet stack deploy -d --resolve-image never "

// writtenNames are the DNS queries for testdata/differential.
const writtenNames = `web WEB www tasks.web tasks.www web.shared web.back peers peer box crate idle nobody
	redis cache shop_cache mail search index db postgres postgres.shared tasks.postgres`

func newInputs(t *testing.T) *inputs {
	in := &inputs{t: t, dir: t.TempDir(), names: strings.Fields(writtenNames)}
	in.addWritten()
	in.addDryRuns("public", "../client/docker/compose/testdata/public")
	in.addDryRuns("applications", "testdata/applications")
	in.addGenerated(newDice(t))
	return in
}

func (in *inputs) succeeds(err error) {
	in.t.Helper()
	if err != nil {
		in.t.Fatal(err)
	}
}

// add adds a command line. A deploy gets a dry run before it.
func (in *inputs) add(want outcome, text string) {
	if strings.Contains(text, detachedDeploy) {
		in.commands = append(in.commands, commandLine{text + " --dry-run", want})
	}
	in.commands = append(in.commands, commandLine{text, want})
}

func (in *inputs) addWritten() {
	in.succeeds(os.CopyFS(in.dir, os.DirFS("testdata/differential")))
	text, err := os.ReadFile(filepath.Join(in.dir, "commands.txt"))
	in.succeeds(err)
	for line := range strings.SplitSeq(string(text), "\n") {
		switch failing, fails := strings.CutPrefix(line, "! "); {
		case line == "" || line[0] == '#':
		case fails:
			in.add(mustFail, failing)
		default:
			in.add(mustSucceed, line)
		}
	}
}

// addDryRuns adds the stack files of another test. Their ports conflict, so only their plans are compared.
func (in *inputs) addDryRuns(name, from string) {
	in.succeeds(os.CopyFS(filepath.Join(in.dir, name), os.DirFS(from)))
	files, err := filepath.Glob(from + "/*.yml")
	in.succeeds(err)
	for _, file := range files {
		in.add(eitherOutcome, printPlan+name+"/"+filepath.Base(file))
	}
}

// deploys returns the command lines that deploy a stack, with their dry runs.
func (in *inputs) deploys() []commandLine {
	return slices.DeleteFunc(slices.Clone(in.commands), func(c commandLine) bool {
		return !strings.Contains(c.text, detachedDeploy)
	})
}
