package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// A stack file that closes something is obeyed or refused, without --compose.

const deployClosed = "swarmnet stack deploy -c stack.yml shop"

// boxOnN2 begins a stack file with the anchor box, for a service that runs whoami on n2.
const boxOnN2 = `x-box: &box
  image: ` + whoamiImage + `
  stop_signal: KILL
  deploy: {placement: {constraints: [node.hostname==n2]}, update_config: {monitor: 100ms}}
`

func TestContainersOfAStackObeyTheirNetworkMode(t *testing.T) {
	longContainers(t)
	s, l := upForStacks(t, lab.Config{Underlay: lab.Underlay{IPv6: true}})
	s.start(lab.Outside, "whoami")
	outside := []string{at6(lab.Addr(lab.Outside), 80), at6(lab.Addr6(lab.Outside), 80)}
	app, alone := policyClient{"n2", "shop_app.1"}, policyClient{"n2", "shop_alone.1"}
	// The policy of vpn plays its kill switch.
	const file = boxOnN2 + `networks: {default: {enable_ipv6: true}}
services:
  vpn: {<<: *box, dns: 192.0.2.254, hostname: gate-0, x-swarmnet: {allow-to: none}}
  app: {<<: *box, entrypoint: [sleep, 1d], %s}
  alone: {<<: *box, entrypoint: [sleep, 1d], %s}`

	s.file("stack.yml", fmt.Sprintf(file, "dns: 192.0.2.254", "dns: 192.0.2.254"))
	s.run(0, deployClosed)
	l.allowed(app, outside...)
	l.allowed(alone, outside...)

	s.file("stack.yml", fmt.Sprintf(file, `network_mode: "service:vpn"`, "network_mode: none"))
	s.run(0, deployClosed)
	l.denied(app, outside...)
	l.denied(alone, append(outside, "vpn:80")...)
	l.answeredAs("gate-0", app, "127.0.0.1:80")
	l.answeredAs("gate-0", app, "[::1]:80")
	s.keeps(0, deployClosed, "!warning")
}

func TestContainersOfAStackObeyTheHostBinding(t *testing.T) {
	longContainers(t)
	s, l := upForStacks(t, lab.Config{Underlay: lab.Underlay{IPv6: true}})
	s.file("stack.yml", boxOnN2+`networks:
  four: {enable_ipv6: true, driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}
  six: {enable_ipv6: true, driver_opts: {com.docker.network.bridge.host_binding_ipv4: "2001:db8::2"}}
services:
  four:
    <<: *box
    dns: 192.0.2.254
    hostname: four-0
    networks: [four]
    ports: ["8081:80", {published: 8082, target: 80, mode: host}]
  six: {<<: *box, dns: 192.0.2.254, hostname: six-0, networks: [six], ports: ["8083:80"]}`)
	out := s.run(0, deployClosed)
	l.answeredAs("four-0", policyClient{node: "n1"}, "127.0.0.1:8081")
	l.answeredAs("four-0", policyClient{node: "n2"}, "127.0.0.1:8082")
	l.answeredAs("six-0", outsideClient, at6(lab.Addr6("n2"), 8083))
	for _, node := range []string{"n1", "n2"} {
		for _, port := range []uint16{8081, 8082} {
			l.denied(outsideClient, at6(lab.Addr(node), port), at6(lab.Addr6(node), port))
		}
		l.denied(outsideClient, at6(lab.Addr(node), 8083))
	}
	l.denied(outsideClient, at6(lab.Addr6("n1"), 8083))
	if strings.Contains(out, "warning") {
		t.Errorf("the deploy warns:\n%s", out)
	}
}

func TestE2EStackThatWouldBeMoreOpenThanItsFileIsRefused(t *testing.T) {
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	const (
		deploy = deployClosed + " --detach --resolve-image never"
		file   = "services: {db: {image: localhost/db, deploy: {replicas: 0}, ports: [%q]}}\nnetworks: {default: {%s}}"
	)
	s.file("stack.yml", fmt.Sprintf(file, "127.0.0.1:5432:5432", ""))
	s.run(0, deploy)
	for _, c := range []struct{ port, network, why string }{
		{"${VPN_IP}:5432:5432", "", "the variable VPN_IP is not set"},
		{"5433:5432", `driver_opts: {com.docker.network.bridge.enable_icc: "false"}`, "x-swarmnet.allow-from"},
	} {
		t.Run(c.why, func(t *testing.T) {
			s := stacks{cluster: s.cluster}.with(t)
			s.file("stack.yml", fmt.Sprintf(file, c.port, c.network))
			s.keeps(1, deploy, c.why)
		})
	}
}

func TestE2EStackDoesWhatItsFileSaysOrIsRefused(t *testing.T) {
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	const deploy = deployClosed + " --detach --resolve-image never"
	const variables = "PASSWORD=hush DATA=rows TOKEN=a "
	write := func(keys string) {
		s.file("stack.yml", `services:
  db: {image: localhost/db, deploy: {replicas: 0}, environment: ["P=$PASSWORD", TOKEN, "O=${OPTIONAL:-}"], `+keys+`}
  tool: {image: localhost/db, profiles: [tools], user: $NOBODY}
volumes: {data: {name: $DATA}}`)
	}
	write(`restart: "no", entrypoint: [], command: [serve]`)
	s.run(0, variables+deploy, "!Warning")
	const format = "{{.Spec.Task.Restart.Condition}} {{len .Spec.Task.Container.Entrypoint}}."
	s.run(0, "swarmnet service inspect --format '"+format+"' shop_db", "none 1.")
	for _, command := range []string{deploy, deploy + " --dry-run", "swarmnet stack config -c stack.yml"} {
		s.keeps(1, command, "PASSWORD is not set", "DATA is not set", "!NOBODY")
	}
	s.keeps(1, "PASSWORD=hush DATA=rows "+deploy, "TOKEN is not set")

	s.file("quoted.env", `Q="hush"`)
	for keys, why := range map[string]string{
		"env_file: quoted.env":                "the quotes of Q",
		"volumes: ['data:/data:readonly']":    "write ro",
		"security_opt: [seccomp=strict.json]": "other profiles are not supported",
	} {
		write(keys)
		s.keeps(1, variables+deploy, why, "!hush")
	}
	s.keeps(2, "swarmnet service create -d --env-file quoted.env -- true", "remove them")
	s.engineSocket("docker.sock").gets(400, `POST /services/create {"Name":"quiet","TaskTemplate":
		{"ContainerSpec":{"Image":"`+pinnedImage+`","Isolation":"hyperv"}}}`, "isolation")
	s.run(0, "swarmnet stack rm shop")
}
