package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestE2EFromDocker runs the command lines in the tables of testdata/from-docker.md, and compares the second column
// with their output. SWARMNET_UPDATE=1 rewrites that column.
func TestE2EFromDocker(t *testing.T) {
	long(t)
	t.Parallel()
	const file = "testdata/from-docker.md"
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c := managerWithWorkers(t, 1)
	update := os.Getenv("SWARMNET_UPDATE") != ""
	row := regexp.MustCompile("(?m)^\\| (worker: )?`(docker [^`]+)` \\|.*$")
	id := regexp.MustCompile(`\b([0-9a-z]{25}|[0-9a-z]{12})\b`)
	page := row.ReplaceAllStringFunc(string(b), func(was string) string {
		m, node := row.FindStringSubmatch(was), "n1"
		if m[1] != "" {
			node = "n2"
		}
		r, err := c.Run(t.Context(), node, "sh", "-c", strings.ReplaceAll(m[2], "docker ", "swarmnet "))
		if err != nil {
			t.Fatal(err)
		}
		out, cell := r.Stdout, ""
		if r.Code != 0 {
			out, cell = r.Stderr, fmt.Sprintf("status %d: ", r.Code)
		}
		out = strings.NewReplacer("\n", "`, `", "|", `\|`, "`", "'").Replace(strings.TrimSpace(out))
		if out != "" {
			cell += "`" + id.ReplaceAllString(out, "ID") + "` "
		}
		is := fmt.Sprintf("| %s`%s` | %s|", m[1], m[2], cell)
		if is != was && !update {
			t.Errorf("the page says\n%s\nbut it is\n%s", was, is)
		}
		return is
	})
	if update {
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
