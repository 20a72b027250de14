package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// Each test shows a way into a private port, the warning about it, and that the warning's fix closes it.

// upForWarnings starts a manager and a worker.
func upForWarnings(t *testing.T, cfg lab.Config) (stacks, *tablesLab) {
	t.Helper()
	cfg.Binary, cfg.Managers, cfg.Workers = binary, 1, 1
	c := cluster{labtest.Up(t, cfg), t}
	return stacks{cluster: c}.with(t), &tablesLab{policyLab: policyLab{c}, manager: "n1"}
}

// upForStacks is upForWarnings with the image of whoamiStack.
func upForStacks(t *testing.T, cfg lab.Config) (stacks, *tablesLab) {
	t.Helper()
	needContainers(t)
	t.Parallel()
	s, l := upForWarnings(t, cfg)
	s.withWhoami("n2")
	return s, l
}

// whoamiStack returns a stack with the service db on n2, whose answers have the hostname db-0. keys are further keys of
// the service, and rest is the end of the file.
func whoamiStack(keys, rest string) string {
	return "services: {db: {image: " + whoamiImage + ", dns: 192.0.2.254, hostname: db-0, " +
		"deploy: {placement: {constraints: [node.hostname==n2]}}, " + keys + "}}\n" + rest
}

// fixOf returns the first code in the only warning of an output.
func fixOf(t *testing.T, output string) string {
	t.Helper()
	_, warning, _ := strings.Cut(output, "warning: ")
	parts := strings.Split(warning, "`")
	if strings.Count(output, "warning: ") != 1 || len(parts) < 3 {
		t.Fatalf("expected one warning with a fix:\n%s", output)
	}
	return parts[1]
}

func TestContainersChangeThatOpensAPrivatePortWarns(t *testing.T) {
	longContainers(t)
	s, l := upForStacks(t, lab.Config{})
	const (
		ports  = `ports: ["8080:80", {published: 8081, target: 80, mode: ingress, host_ip: "${VPN_IP:-}"}]`
		deploy = "swarmnet stack deploy -c stack.yml shop"
		found  = "service shop_db now opens port 8081:80/tcp on all addresses, not only on 127.0.0.1"
	)
	s.file("stack.yml", whoamiStack(ports, ""))
	s.run(0, "VPN_IP=127.0.0.1 "+deploy, "!warning")
	s.run(0, deploy+" --dry-run", found)
	if out := s.run(0, deploy, found); strings.Count(out, found) != 1 {
		t.Errorf("the warning is repeated:\n%s", out)
	}
	l.answeredAs("db-0", outsideClient, portOf("n1", 8081))
	s.run(0, "VPN_IP=127.0.0.1 "+deploy, "!warning")
	l.refusesSoon(outsideClient, portOf("n1", 8081))

	opened := s.run(0, "swarmnet service update --publish-rm published=8081,target=80,ip=127.0.0.1 "+
		"--publish-add 8081:80 shop_db", found)
	l.answeredAs("db-0", outsideClient, portOf("n1", 8081))
	s.run(0, fixOf(t, opened), "!warning")
	l.refusesSoon(outsideClient, portOf("n1", 8081))
	l.answeredAs("db-0", policyClient{node: "n1"}, "127.0.0.1:8081")
	l.answeredAs("db-0", outsideClient, portOf("n1", 8080))

	s.file("stack.yml", strings.Replace(whoamiStack(ports, ""), "db:", "renamed:", 1))
	s.run(0, deploy+" --prune --dry-run", "service shop_renamed now opens port 8081:80/tcp on all addresses")
}

func TestContainersProjectThatOpensAPrivatePortWarns(t *testing.T) {
	longContainers(t)
	up := "PATH=" + needCompose(t) + ":$PATH swarmnet compose -p blog up -d"
	s, _ := upForStacks(t, lab.Config{})
	s.withWhoami("n1")
	s.file("compose.yml", "services: {db: {image: "+whoamiImage+`, dns: 192.0.2.254, ports: ["${VPN_IP}:8081:80"]}}`)
	s.run(0, "VPN_IP=127.0.0.1 "+up, "!now opens")
	s.run(0, up, "service db now opens port 8081:80/tcp on all addresses, not only on 127.0.0.1", "${NAME:?}")
}
