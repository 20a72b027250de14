package archtest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestFullRunContinuesWhereItStopped(t *testing.T) {
	const script = `set -euo pipefail; . ../../../.ci/steps.sh; begin "$1"; fails=$2 dies=$3 code=$4
		version() { echo "${code:-first}"; }
		measure() { echo 25 >"$1"; "${@:2}"; }
		echo "$seed"
		work() { echo "<$1>"; [[ $1 != "$dies" ]] || kill -9 $$; [[ $1 != "$fails" ]]; }
		for name in a b c; do step work $name; done; end`
	record := filepath.Join(t.TempDir(), "record")
	t.Setenv("SEED", "")
	var seeds []string
	for _, run := range []struct {
		fails, dies, code, runs string
		passed, flaky           int // rows of the table
	}{
		{dies: "b", runs: "<a><b>"},
		{fails: "b", runs: "<b><c>", passed: 2},
		{runs: "<b>", passed: 2, flaky: 1},
		{runs: "<a><b><c>", passed: 3},
		{fails: "c", runs: "<a><b><c>", passed: 2},
		{code: "fixed", runs: "<a><b><c>", passed: 3},
	} {
		out, err := exec.Command("bash", "-c", script, "bash", record, run.fails, run.dies, run.code).CombinedOutput()
		ran := strings.Join(regexp.MustCompile(`<.>`).FindAllString(string(out), -1), "")
		rows := regexp.MustCompile(`(?m)^passed +\S+ +\d+ s +25 s  work`).FindAll(out, -1)
		rightRows := len(rows) == run.passed && strings.Count(string(out), "\nFLAKY ") == run.flaky
		if ran != run.runs || !rightRows || (err == nil) != (run.passed+run.flaky == 3) {
			t.Fatalf("%+v: %v\n%s", run, err, out)
		}
		if run.dies == "" && !strings.Contains(string(out), "and 1 min 15 s of CPU time") {
			t.Errorf("%+v: the sum of the CPU times is wrong:\n%s", run, out)
		}
		seeds = append(seeds, strings.Fields(string(out))[0])
	}
	kept := seeds[0] == seeds[1] && seeds[1] == seeds[2]
	if !kept || seeds[3] == seeds[0] {
		t.Errorf("the seeds are %v: a new run begins after the third call", seeds)
	}
}

func TestUndeclaredProgramsAreHidden(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/bin/sh", filepath.Join(dir, "nft")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for program, found := range map[string]bool{"sh": true, "nft": false} {
		out, err := exec.Command("../../../.ci/declared", program, "-c", ":").CombinedOutput()
		if (err == nil) != found {
			t.Errorf("%s: %v: %s", program, err, out)
		}
	}
}

func TestMakeSaysWhatToDoAboutGo(t *testing.T) {
	const install, sudo = "install Go 1.", "run `sudo env \"PATH=$PATH\" make demo`"
	for name, c := range map[string]struct{ script, sudoUser, problem, fix string }{
		"missing":            {problem: "go is not in the PATH", fix: install},
		"missing after sudo": {sudoUser: "user", problem: "go is not in the PATH", fix: sudo},
		"old":                {script: "echo go version go1.9.7 linux/amd64", problem: "/go is Go 1.9:", fix: install},
		"old, and it cannot download another": {
			script:  `[ "$GOTOOLCHAIN" = local ] && echo go version go1.22.2 linux/amd64`,
			problem: "/go is Go 1.22:", fix: install,
		},
		"newer": {script: "echo go version go1.100rc1 linux/amd64"},
	} {
		dir := t.TempDir()
		for _, program := range []string{"bash", "dirname", "sed", "sort"} {
			path, err := exec.LookPath(program)
			if err := errors.Join(err, os.Symlink(path, filepath.Join(dir, program))); err != nil {
				t.Fatal(err)
			}
		}
		if c.script != "" {
			if err := os.WriteFile(filepath.Join(dir, "go"), []byte("#!/bin/sh\n"+c.script), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		dryRun := exec.Command("make", "--dry-run", "demo")
		dryRun.Dir, dryRun.Env = "../../..", []string{"PATH=" + dir, "SUDO_USER=" + c.sudoUser}
		out, err := dryRun.CombinedOutput()
		text := strings.TrimSpace(string(out))
		advises := strings.Contains(text, c.problem) && strings.Contains(text, c.fix) && !strings.Contains(text, "\n")
		if isRefused := err != nil; isRefused != (c.problem != "") || (isRefused && !advises) {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}
