package doctor

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// If a node fails to apply a part of its desired state, that is a fault, on this node and on others.
func TestFailing(t *testing.T) {
	ports := model.PartFailure{Part: model.PartPorts, Why: "table inet t: operation not permitted"}
	got := failing(Facts{Failing: []model.PartFailure{ports}, Others: map[string][]model.PartFailure{"n2": {ports}, "n3": nil}})
	if len(got) != 2 || !AnyWrong(got[:1]) || !AnyWrong(got[1:]) ||
		got[0].Found != "published ports are not fully applied: table inet t: operation not permitted" || !strings.HasPrefix(got[1].Found, "node n2 reports: published ports: ") {
		t.Errorf("got %+v", got)
	}
}
