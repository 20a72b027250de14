package controlapi

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestLabelsSizeIsThatOfTheMessage(t *testing.T) {
	for length := range 3 * specStep {
		labels := map[string]string{"empty": "", "long": strings.Repeat("x", length)}
		if got, want := labelsSize(labels), size(wire.NodeSpecToProto(model.NodeSpec{Labels: labels})); got != want {
			t.Fatalf("a value of %d bytes: %d, want %d", length, got, want)
		}
	}
}
