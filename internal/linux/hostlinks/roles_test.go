package hostlinks

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

func TestDefaultRoutesAndPhysicalPortsMakeUplinks(t *testing.T) {
	links := []nl.Link{
		{Index: 1, Name: "eth0"},
		{Index: 2, Name: "br-shop", Kind: "bridge"}, {Index: 3, Name: "veth0", Kind: "veth", Master: 2},
		{Index: 4, Name: "vmbr0", Kind: "bridge"}, {Index: 5, Name: "bond0", Kind: "bond", Master: 4},
		{Index: 6, Name: "wg0", Kind: "wireguard"},
	}
	for defaultRoute, want := range map[int]string{1: "{[br-shop] [wg0]}", 2: "{[] [wg0]}", 6: "{[br-shop] []}"} {
		if got := fmt.Sprint(rolesOf(links, []int{defaultRoute})); got != want {
			t.Errorf("with the default route on %d: %s, want %s", defaultRoute, got, want)
		}
	}
}
