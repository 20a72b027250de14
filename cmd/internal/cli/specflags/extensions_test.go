package specflags

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
)

func TestExtensionsHaveTheirFlagAndTheirRowInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/stack-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	create := &cobra.Command{}
	Add(create, Create, Lookups{})
	for _, e := range ownlabels.Extensions() {
		row := strings.Replace(fmt.Sprintf("| `%s` | `%s` | `%s` |", e.Flag, e.Key, e.Label), " ``", "", 1)
		if !strings.Contains(string(page), row) {
			t.Errorf("stack-rules.md lacks the row %s", row)
		}
		if create.Flags().Lookup(strings.TrimPrefix(e.Flag, "--")) == nil {
			t.Errorf("`service create` has no flag %s", e.Flag)
		}
	}
}
