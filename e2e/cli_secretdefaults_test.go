package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// The service has a previous spec and fails its health check, so that tasks, events and findings could quote it.
func TestE2EReadOnlyRoleSeesNoArguments(t *testing.T) {
	testenv.NeedsPrograms(t, "curl")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	s.run(0, `swarmnet service create -d --name db --health-cmd 'test sesame1 = x' --health-interval 50ms \
			--health-retries 1 -- sh -c 'exec sleep 1d' sesame2
		swarmnet service create -d --name web --health-http '80/up?key=sesame3' --health-interval 50ms \
			--health-retries 1 -- sleep 1d
		swarmnet service update -d db -- sh -c 'exec sleep 1d' sesame4
		swarmnet run -d --name box --health-cmd 'echo sesame5' --health-interval 50ms -- sh -c 'exec sleep 1d' sesame6
		swarmnet cluster admin-cert --role read-only --name ann -o ann`)
	s.soon("swarmnet service ps --no-trunc db", "unhealthy")
	s.soon("swarmnet service ps --no-trunc web", "unhealthy")
	const asAnn = "SWARMNET_CERT_PATH=$PWD/ann SWARMNET_HOST=192.0.2.1:4747 swarmnet "
	for command, shown := range map[string]string{
		"service inspect db web":                     "/up?…",
		"service ps --no-trunc db web":               "unhealthy",
		"--node n1 inspect box":                      "(hidden)",
		"--node n1 ps -a --no-trunc":                 "sh (hidden)",
		"events --since 1h --until 0s --format json": "Task.Command",
		"doctor || true":                             "--health-cmd fails",
	} {
		s.run(0, asAnn+command, "!sesame")
		s.soon("("+asAnn+command+") | tee seen", shown)
		s.run(0, "cat seen", "!sesame")
	}
	const curl = "curl -sf --unix-socket /run/swarmnet/"
	for _, path := range []string{"services", "services/db", "tasks", "containers/json", "containers/box/json"} {
		s.run(0, curl+"docker-ro.sock http://d/"+path, "(hidden)", "!sesame")
		s.run(0, curl+"docker-observer.sock http://d/"+path, "sesame") // it sees variables, too
	}
}

func TestE2EReadOnlyBindHidesTheFilesThatADeploySends(t *testing.T) {
	testenv.NeedsPrograms(t, "curl")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 1)}.with(t)
	s.run(0, "mount -t tmpfs tmpfs "+s.home) // only the client has the files
	s.run(0, `printf sesame >key.pem; chmod 644 key.pem
		cat >s.yml <<EOF
services:
  web:
    image: web
    volumes: ["./key.pem:/key.pem:ro"]
    configs: [site]
    deploy: {replicas: 0, placement: {constraints: [node.hostname==n2]}}
configs:
  site: {file: key.pem}
EOF`)
	s.run(0, "swarmnet stack deploy -d --resolve-image never -c s.yml s", "is sent to the nodes as config")
	const sent, content = "$(swarmnet config ls --format '{{.Name}}' | grep web)", "c2VzYW1l"
	const curl = "curl -sf --unix-socket /run/swarmnet/"
	s.run(0, curl+"docker-observer.sock http://d/configs/"+sent, "s_web-", "!"+content)
	s.run(0, curl+"docker-observer.sock http://d/configs/s_site", content) // caddy-docker-proxy reads configs
	s.run(0, curl+"docker.sock http://d/configs/"+sent, content)
}
