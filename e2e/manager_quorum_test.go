package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// Without a quorum a manager shows what it knows, and says how old that is. It changes nothing.
func TestE2EReadWithoutQuorum(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.must("n1", "service", "create", "--name", "web", "--", "sleep", "1000")
	for _, n := range []string{"n2", "n3"} {
		if err := c.Kill(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{{"node", "ls"}, {"service", "ls"}, {"service", "ps", "web"}, {"network", "ls"}} {
		labtest.Eventually(t, strings.Join(args, " ")+" to tell its age", func() error {
			r, err := c.Run(t.Context(), "n1", append([]string{"swarmnet"}, args...)...)
			if err == nil && (r.Code != 0 || strings.Count(r.Stdout, "\n") < 2 || !strings.HasPrefix(r.Stderr, "Warning: this manager has no quorum: ")) {
				err = fmt.Errorf("%+v", r)
			}
			return err
		})
	}
	type row struct{ Name, AsOf string }
	if got := lines[row](t, c.must("n1", "service", "ls", "--format", "json")); len(got) != 1 || got[0].Name != "web" || got[0].AsOf == "" {
		t.Errorf("service ls --format json: %+v", got)
	}
	if got := decode[[]struct{ ID, AsOf string }](t, c.must("n1", "service", "inspect", "web")); len(got) != 1 || got[0].ID == "" || got[0].AsOf == "" {
		t.Errorf("service inspect: %+v", got)
	}
	c.refused("n1", 1, []string{"no quorum", "nothing can be changed"}, "service", "update", "--replicas", "2", "web")
}
