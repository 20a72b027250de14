package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// TestE2ETour types the commands of the tour as an ordinary user, and compares their output.
func TestE2ETour(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "curl", "nft", "grpcurl")
	t.Parallel()
	const enter, leave = "swarmnet lab exec n1 -- bash", "exit"
	var user []string
	if os.Geteuid() == 0 {
		user = []string{"setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"}
	}
	shell := readerShellAs(t, "/", user...)
	changes := regexp.MustCompile(`lab (up|down)| create | link del `)
	onNode, functions := false, ""
	for _, step := range manual.Steps(consoleText(t, "../docs/start/tour.md")) {
		command := step.Command
		switch {
		case command == enter || command == leave:
			onNode = command == enter
			continue
		case strings.Contains(command, "() {"):
			functions += command + "\n"
			continue
		case command == "swarmnet lab up":
			command += " --balancer nft" // the page shows this balancer's rule
		case onNode:
			command = enter + " -o pipefail <<'END'\n" + functions + command + "\nEND"
		}
		try := func() error {
			if out, err := shell(command); err != nil || !manual.Shows(step.Shown, out) {
				return fmt.Errorf("%s: error %v, output:\n%s\nthe tour shows:\n%s", step.Command, err, out, step.Shown)
			}
			return nil
		}
		if !changes.MatchString(step.Command) {
			labtest.Eventually(t, "the tour's output", try)
		} else if err := try(); err != nil {
			t.Fatal(err)
		}
	}
}
