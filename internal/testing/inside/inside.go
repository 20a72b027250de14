// Package inside runs one probe in containers of Docker and of swarmnet, and compares what it finds. The manual lists
// the differences that are meant; any other fails the test.
package inside

import (
	_ "embed"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

//go:embed probe.sh
var probe []byte

const image = "localhost/inside:1"

// Archive returns the image of the probe.
func Archive(t *testing.T) []byte {
	busybox, err := labimage.Busybox()
	if err != nil {
		t.Fatal(err)
	}
	config := map[string]any{"Env": []string{"PATH=/bin", "OF_IMAGE=1"}}
	return labimage.New(config, busybox, []labimage.File{{Name: "probe", Mode: 0o644, Data: probe}}).Archive(image)
}

// Engine runs a script whose docker commands go to one engine, and returns the output. The engine is a manager, and has
// loaded Archive.
type Engine func(script string) string

// Compare runs the probe as a container and as a task, as root and as a user, and with some generated sets of options.
func Compare(t *testing.T, docker, swarmnet Engine, random *rand.Rand, generated int) {
	for _, engine := range []Engine{docker, swarmnet} {
		engine("docker network create own; docker network create -d overlay s_net")
	}
	meant := meantDifferences(t)
	found := map[string]bool{}
	for i, r := range runs(random, generated) {
		script := r.script(i)
		theirs, ours := facts(t, docker(script)), facts(t, swarmnet(script))
		all := maps.Clone(theirs)
		maps.Copy(all, ours)
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if theirs[key] == ours[key] || found[key] {
				continue
			}
			found[key] = true
			report := t.Errorf
			if meant.MatchString(key) {
				report = t.Logf
			}
			report("%s is %q in Docker, and %q here; %s", key, theirs[key], ours[key], r)
		}
	}
	t.Logf("%d facts differ", len(found))
}

// facts parses the output of the probe.
func facts(t *testing.T, output string) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(output) {
		if key, value, ok := strings.Cut(line, "\t"); ok {
			out[key] = strings.TrimSpace(value)
		}
	}
	if out["end"] == "" {
		t.Fatalf("the probe has not ended: %s", output)
	}
	return out
}

// meantDifferences matches the keys that the manual names, in a comment beside each reason. A star matches any text.
func meantDifferences(t *testing.T) *regexp.Regexp {
	const page = "docs/reference/inside-containers.md"
	var patterns []string
	for _, root := range []string{"..", "../.."} { // from e2e or e2e/hosts
		text, _ := os.ReadFile(filepath.Join(root, page))
		for _, comment := range regexp.MustCompile(`<!--(.*?)-->`).FindAllSubmatch(text, -1) {
			for key := range strings.FieldsSeq(string(comment[1])) {
				patterns = append(patterns, strings.ReplaceAll(regexp.QuoteMeta(key), `\*`, ".*"))
			}
		}
	}
	if patterns == nil {
		t.Fatalf("%s names no difference", page)
	}
	return regexp.MustCompile(fmt.Sprintf("^(%s)$", strings.Join(patterns, "|")))
}
