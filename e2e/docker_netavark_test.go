package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/client/plugins/netavark"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// netavarkPlugin installs swarmnet-netavark in a directory of the test, and returns its path.
func netavarkPlugin(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), netavark.Name)
	if err := os.Symlink(binary, path); err != nil {
		t.Fatal(err)
	}
	return path
}

const netavarkRequest = `{"container_id":"1","container_name":"one",
	"network":{"name":"theirs","options":{"network":"app","service":"web"}},
	"port_mappings":[{"container_port":80,"host_ip":"","host_port":8085,"protocol":"tcp","range":1}],
	"network_options":{"aliases":["pal"],"interface_name":"eth0","static_ips":["10.7.0.77"]}}`

func TestE2EPluginForNetavark(t *testing.T) {
	testenv.NeedsPrograms(t, "ip")
	t.Parallel()
	c, plugin := upForEngines(t), netavarkPlugin(t)
	call := func(args, input string) string { return fmt.Sprintf("echo '%s' | %s %s", input, plugin, args) }
	c.do("n2", plugin+" info", `"api_version":"1.0.0"`)
	c.fails("n2", call("create", `{"name":"nowhere"}`), `{"error":"network \"nowhere\" not found`)
	c.until("n2", call("create", `{"name":"app","id":"7"}`), `"id":"7"`, `"ipam_options":{"driver":"none"}`)
	c.do("n2", "ip netns add a; setsid nsenter --net=/run/netns/a swarmnet whoami >/dev/null 2>&1 </dev/null &")
	c.do("n2", call("setup /run/netns/a", netavarkRequest),
		`{"gateway":"10.7.0.1","ipnet":"10.7.0.77/24"}`, "127.0.0.11")
	c.named("10.7.0.77", "one", "pal", "web")
	c.published("n2", 8085, 1)
	for range 2 {
		c.do("n2", call("teardown /run/netns/a", netavarkRequest))
	}
	c.nothingLeft()
}

func TestE2EPluginIsReadyOnlyIfContainersCanJoin(t *testing.T) {
	t.Parallel()
	c := upForEngines(t)
	status := func(network string) string { return c.callPlugin("STATUS", "", "", network, "") }
	c.do("n1", "swarmnet network create -d overlay closed; swarmnet network create -d overlay --attachable unused")
	for _, node := range []string{"n1", "n2"} {
		c.until(node, status("unused"))
		for _, network := range []string{"nowhere", "closed", "host"} {
			c.fails(node, status(network), `"code": 50`)
		}
	}
	c.ok(c.Stop("n1", true))
	c.until("n2", "! { "+status("app")+"; }", `"code": 50`, "no manager")
	c.do("n2", status("bridge"))
	c.ok(c.Start(t.Context(), "n1"))
	c.until("n2", status("app"))
}
