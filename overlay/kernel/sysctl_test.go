package kernel

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

func TestKernelLinkFiltersSourcesOnlyOnAStrictHost(t *testing.T) {
	t.Parallel()
	h := newSite(t, 1, 7).hosts[0]
	for _, mode := range []struct{ all, link string }{{"0", "0"}, {"1", "2"}, {"0", "0"}} {
		h.With(func(c *nl.Conn) error {
			if err := c.Sysctl("net/ipv4/conf/all/rp_filter", mode.all); err != nil {
				return err
			}
			h.reconcile()
			got, err := c.GetSysctl("net/ipv4/conf/" + HostLink + "/rp_filter")
			if got != mode.link {
				t.Errorf("with all.rp_filter=%s, the link has %s, want %s", mode.all, got, mode.link)
			}
			return err
		})
	}
}
