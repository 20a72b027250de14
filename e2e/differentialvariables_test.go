package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// configuredEnvironment returns the variables of the service a, as a program reads a stack file, and its warnings.
func configuredEnvironment(t *testing.T, program, file string) (map[string]string, string) {
	var warnings strings.Builder
	cmd := exec.CommandContext(t.Context(), program, "stack", "config", "-c", "-",
		"--env-file", "testdata/differential/.env")
	cmd.Stdin = strings.NewReader(file)
	cmd.Stderr = &warnings
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", program, err, &warnings)
	}
	var printed struct {
		Services map[string]struct{ Environment map[string]string }
	}
	if err := yaml.Unmarshal(out, &printed); err != nil {
		t.Fatal(err)
	}
	return printed.Services["a"].Environment, warnings.String()
}

func TestE2EVariablesThatLevel4ReadOtherwiseGetAWarning(t *testing.T) {
	slow(t)
	level4 := releasedProgram(t, "SWARMNET_LEVEL4")
	d := newDice(t)
	changed := 0
	for range 20 { // one file would exceed the limit of warnings
		file := "services:\n  a:\n    image: x\n    environment:\n"
		written := map[string]string{}
		for i := range 200 {
			name := fmt.Sprint("V", i)
			written[name] = d.interpolated(3)
			file += fmt.Sprintf("      %s: '%s'\n", name, written[name])
		}
		was, _ := configuredEnvironment(t, level4, file)
		is, warnings := configuredEnvironment(t, binary, file)
		for _, found := range differencesOf(was, is) {
			changed++
			if !strings.Contains(warnings, "environment."+found.fact+":") {
				t.Errorf("no warning for %s in %s", written[found.fact], found)
			}
		}
	}
	if changed == 0 {
		t.Error("both versions read all values alike")
	}
	t.Logf("%d values differ", changed)
}
