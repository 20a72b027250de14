package main

import (
	"os/exec"
	"testing"
)

func TestOnlyAFailedCheckCatchesABug(t *testing.T) {
	for script, want := range map[string]string{
		"echo PASS":                                  "NOT CAUGHT",
		"echo '--- FAIL: TestA'; exit 1":             "caught",
		"echo 'panic: index out of range'; exit 2":   "caught",
		"echo 'panic: test timed out after'; exit 2": "TIMED OUT",
		"kill -9 $$":                                 "KILLED",
	} {
		out, err := exec.Command("sh", "-c", script).Output()
		if v := judge(string(out), err); v.word != want || v.caught != (want == "caught") {
			t.Errorf("%s: %+v, want %s", script, v, want)
		}
	}
}
