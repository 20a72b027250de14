package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// filterChains returns the base chains of our tables in the output of `nft list chains` that are not of type nat.
func filterChains(listed string) (out []string) {
	var table, chain string
	hook := regexp.MustCompile(`^type (filter|route) hook (\w+) `)
	for line := range strings.Lines(listed) {
		line = strings.Trim(line, "\t\n {")
		if name, ok := strings.CutPrefix(line, "table "); ok {
			table = name
		}
		if name, ok := strings.CutPrefix(line, "chain "); ok {
			chain = name
		}
		if m := hook.FindStringSubmatch(line); m != nil && strings.Contains(table, " swarmnet_") {
			out = append(out, m[2]+": "+table+" "+chain)
		}
	}
	slices.Sort(out)
	return out
}

// A base chain of type filter costs every packet on its hook about 300 instructions, even if no rule matches. One of
// type nat sees only the first packet of a connection. Before you add a chain here, run `make e2e-vm SUITE=bench-swarm`.
func TestE2EFilterChainsOfTheDefaultPath(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	c := managerWithWorkers(t, 1)
	c.sh("n1", "swarmnet network create -d overlay app")
	c.sh("n1", "swarmnet service create --name web --mode global --network app -p 8080:80 -- swarmnet whoami")
	const host, fabric, sandbox = "/proc/self/ns/net", "/run/swarmnet/netns/fabric", "$(echo /run/swarmnet/netns/sb-*)"
	want := map[string][]string{
		host: {
			"input: inet swarmnet_fabric input",
			"input: inet swarmnet_ingress input",
			"postrouting: inet swarmnet_fabric translated",
		},
		fabric: {
			"forward: inet swarmnet_fabric forward",
			"prerouting: inet swarmnet_ingress mangle",
			"prerouting: inet swarmnet_ingress raw",
		},
		sandbox: {"forward: inet swarmnet_vip forward", "input: inet swarmnet_flows replies_in"},
	}
	if strings.HasPrefix(c.must("n1", "cluster", "info", "--format", "{{.Balancer}}"), "ipvs") {
		want[fabric] = slices.Insert(want[fabric], 1, "forward: inet swarmnet_fabric show")
	}
	// This chain has the type nat if the kernel lets no user namespace change packets.
	isResolver := func(chain string) bool { return chain == "output: inet swarmnet_resolver output" }
	for ns, chains := range want {
		labtest.Eventually(t, "the filter chains of "+ns, func() error {
			got := filterChains(c.sh("n1", "nsenter --net="+ns+" nft list chains"))
			got = slices.DeleteFunc(got, isResolver)
			if !slices.Equal(got, chains) {
				return fmt.Errorf("got %q, want %q", got, chains)
			}
			return nil
		})
	}
}
