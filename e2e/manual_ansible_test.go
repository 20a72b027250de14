package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// clusterPlaybook is written as for Docker Swarm. The inventory gives each host the socket of its swarmnet.
const clusterPlaybook = `
- hosts: all
  gather_facts: false
  collections: [community.docker]
  tasks:
  - docker_swarm_info:
    register: before
    failed_when: not before.can_talk_to_docker
  - docker_swarm: {state: present, advertise_addr: "{{ address }}"}
    when: inventory_hostname == "n1"
    register: swarm
  - docker_swarm:
      state: join
      advertise_addr: "{{ address }}"
      join_token: "{{ hostvars.n1.swarm.swarm_facts.JoinTokens[role] }}"
      remote_addrs: ["{{ via }}:2377"]
    when: inventory_hostname != "n1"
    throttle: 1
  - when: inventory_hostname == "n3"
    block:
    - docker_image: {name: "{{ image }}", source: pull, force_source: true}
    - docker_container: {name: app, image: "{{ image }}", dns_servers: [192.0.2.254], stop_timeout: 0}
  - docker_swarm_service: {name: web, image: "{{ image }}", mode: global, resolve_image: false}
    when: inventory_hostname == "n1"
`

// relayDocker offers the node's socket in a directory that all nodes share.
const relayDocker = `
	setsid socat UNIX-LISTEN:%s.sock,fork UNIX-CONNECT:/run/swarmnet/docker.sock >/dev/null 2>&1 </dev/null &
	until test -S %[1]s.sock; do sleep 0.05; done`

// The worker joins through the second manager, which has itself joined.
func TestContainersFormAClusterByAnsible(t *testing.T) {
	slowContainers(t)
	needContainers(t, "/usr/bin/ansible-playbook", "socat", "docker")
	t.Parallel()
	s := stacks{hosts(t, 3), t.TempDir()}
	nodes := []string{"n1", "n2", "n3"}
	s.startContainerd(nodes...)
	r := s.serveRegistry(nodes...)
	push := func(version string) {
		config := map[string]any{"Env": []string{"PATH=/bin"}, "Cmd": []string{"sleep", "1d"}}
		file := []labimage.File{{Name: "version", Mode: 0o644, Data: []byte(version)}}
		r.Push("1", labimage.New(config, busyboxLayer(t), file).Archive(apiImage))
	}
	var inventory strings.Builder
	for i, node := range nodes {
		s.sh(node, fmt.Sprintf(relayDocker, s.Dir()+"/"+node))
		fmt.Fprintf(&inventory, "%s address=%s via=%s role=%s\n",
			node, lab.Addr(node), lab.Addr(nodes[max(0, i-1)]), []string{"none", "Manager", "Worker"}[i])
	}
	s.file("inventory", inventory.String()+"[all:vars]\nansible_connection=local\n"+
		"ansible_python_interpreter=/usr/bin/python3\nansible_pipelining=true\nimage="+apiImage+"\n")
	socket := "  environment: {DOCKER_HOST: 'unix://" + s.Dir() + "/{{ inventory_hostname }}.sock'}\n  tasks:"
	s.file("play.yml", strings.Replace(clusterPlaybook, "  tasks:", socket, 1))
	play := func(changed ...int) {
		t.Helper()
		out := s.run(0, "HOME=$PWD LC_ALL=C.UTF-8 /usr/bin/ansible-playbook -i inventory play.yml </dev/null | cat")
		for i, node := range nodes {
			recap := fmt.Sprintf(`%s +: ok=\d+ +changed=%d +unreachable=0 +failed=0`, node, changed[i])
			if !regexp.MustCompile(recap).MatchString(out) {
				t.Fatalf("want %d changes on %s:\n%s", changed[i], node, out)
			}
		}
	}

	push("one")
	play(2, 1, 3)
	s.printsSoon("3/3", "service", "ls")
	play(0, 0, 0)
	push("two")
	play(0, 0, 2)
	s.sh("n3", "swarmnet exec app cat /version", "two")
}
