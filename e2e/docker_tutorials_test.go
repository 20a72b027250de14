package e2e

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

// TestContainersOfDockersTutorials types the commands of Docker's networking tutorials, with only the program's
// name changed. docs/reference/from-docker.md lists the exceptions.
func TestContainersOfDockersTutorials(t *testing.T) {
	slowContainers(t)
	needContainers(t, nginxProgram, "/usr/bin/redis-server", "/usr/bin/redis-cli", "curl", "ldd")
	t.Parallel()
	c := hosts(t, 3)
	archives := []string{standInArchive(t, "alpine", alpineStandIn), standInArchive(t, "nginx", nginxStandIn)}
	for _, n := range []string{"n1", "n2", "n3"} {
		c.sh(n, "mount --bind /dev/null "+nginxProgram) // this machine has it only to build the image
		c.startContainerd(n)
		for _, archive := range archives {
			c.must(n, "load", "-i", archive)
		}
	}
	for _, part := range []struct {
		name string
		test func(page)
	}{
		{"default bridge", page.defaultBridgeTutorial}, {"own bridge", page.ownBridgeTutorial},
		{"host", page.hostTutorial}, {"container", page.sharedStackTutorial}, {"swarm", page.swarmTutorial},
		{"services", page.overlayTutorial}, {"attachable", page.attachableTutorial},
	} {
		if !t.Run(part.name, func(t *testing.T) { part.test(page{cluster{c.Lab, t}}) }) {
			return // the later parts build on it
		}
	}
}

func alpineStandIn(t *testing.T) labimage.Image {
	files := append(busyboxLayer(t), labimage.File{Name: "bin/ash", Mode: 0o777, Link: "busybox"})
	return labimage.New(map[string]any{"Env": []string{"PATH=/bin"}, "Cmd": []string{"/bin/sh"}}, files)
}

func (p page) defaultBridgeTutorial() {
	p.types("n1", "network ls", "bridge", "host", "none")
	p.types("n1", "run -dit --name alpine1 alpine ash")
	p.types("n1", "run -dit --name alpine2 alpine ash")
	p.types("n1", "container ls", "alpine1", "alpine2")
	p.types("n1", "network inspect bridge", `"Name": "alpine1"`, `"Name": "alpine2"`)
	s := p.onScreen("n1", "attach alpine1")
	s.enter("ip addr show", "inet "+p.addr("alpine1", "bridge"))
	s.pings(lab.Addr("outside").String()) // in the place of a public host
	s.pings(p.addr("alpine2", "bridge"))
	s.enter("ping -c 2 alpine2", "bad address")
	s.leave(detachKeys)
	p.gives("container stop alpine1 alpine2", "alpine1 alpine2")
	p.gives("container rm alpine1 alpine2", "alpine1 alpine2")
}

func (p page) ownBridgeTutorial() {
	p.types("n1", "network create --driver bridge alpine-net")
	p.types("n1", "network ls", "alpine-net")
	p.types("n1", "network inspect alpine-net", `"Containers": {}`, `"Gateway"`)
	p.types("n1", "run -dit --name alpine1 --network alpine-net alpine ash")
	p.types("n1", "run -dit --name alpine2 --network alpine-net alpine ash")
	p.types("n1", "run -dit --name alpine3 alpine ash")
	p.types("n1", "run -dit --name alpine4 --network alpine-net alpine ash")
	p.types("n1", "network connect bridge alpine4")
	p.types("n1", "network inspect bridge", "alpine3", "alpine4")
	p.types("n1", "network inspect alpine-net", "alpine1", "alpine2", "alpine4")
	s := p.onScreen("n1", "container attach alpine1")
	s.pings("alpine2", "alpine4", "alpine1")
	s.enter("ping -c 2 alpine3", "bad address")
	s.enter("ping -c 2 "+p.addr("alpine3", "bridge"), "100% packet loss")
	s.leave(detachKeys)
	s = p.onScreen("n1", "container attach alpine4")
	s.pings("alpine1", p.addr("alpine3", "bridge"), lab.Addr("outside").String())
	s.enter("ping -c 2 alpine3", "bad address")
	s.leave(detachKeys)
	p.types("n1", "container stop alpine1 alpine2 alpine3 alpine4")
	p.types("n1", "container rm alpine1 alpine2 alpine3 alpine4")
	p.types("n1", "network rm alpine-net")
}

func (p page) awaitNginx(from, url string) {
	p.t.Helper()
	p.awaitOutput(from, "curl -sS -m 5 --noproxy '*' "+url, "a stand-in for nginx")
}

func (p page) hostTutorial() {
	p.types("n1", "run --rm -d --network host --name my_nginx nginx")
	p.awaitNginx("n1", "http://localhost:80/")
	p.types("n1", "container stop my_nginx")
	p.scriptSays("n1", "swarmnet container inspect my_nginx", `container "my_nginx" not found`)
}

func (p page) sharedStackTutorial() {
	for name, program := range map[string]string{"redis": "/usr/bin/redis-server", "redis-cli": "/usr/bin/redis-cli"} {
		config := map[string]any{"Entrypoint": []string{program}}
		image := labimage.New(config, busyboxLayer(p.t), imagetest.HostFiles(p.t, program))
		p.must("n1", "load", "-i", imageArchive(p.t, "docker.io/example/"+name+":latest", image))
	}
	p.types("n1", "run -d --name redis example/redis --bind 127.0.0.1")
	p.printsSoon("Ready to accept", "logs", "redis")
	s := p.onScreen("n1", "run --rm -it --network container:redis example/redis-cli -h 127.0.0.1")
	s.enter("ping", "PONG")
	s.leave("exit\r")
}

func (p page) swarmTutorial() {
	printed := p.types("n1", fmt.Sprint("swarm init --advertise-addr=", lab.Addr("n1")))
	token := regexp.MustCompile(`echo (\S+)`).FindStringSubmatch(printed)[1]
	for _, n := range []string{"n2", "n3"} {
		join := fmt.Sprintf("swarm join --token %s --advertise-addr %s %s", token, lab.Addr(n), lab.Addr("n1"))
		p.refused(n, 1, []string{"default is 4747"}, strings.Fields(join+":2377")...) // an exception
		p.types(n, join+":4747")
		p.types(n, "network ls 2>&1", "bridge", "are not listed") // an exception
	}
	p.awaitContainerd("n1", "n2", "n3")
	p.types("n1", "network ls", "ingress")
	p.types("n1", "node ls", "n1", "n2", "n3", "Leader")
	p.types("n1", "node ls --filter role=manager", "Leader")
	p.lacks("n1", "swarmnet node ls --filter role=worker", "Leader")
}

func (p page) overlayTutorial() {
	p.types("n1", "network create -d overlay nginx-net")
	p.types("n1", "service create --name my-nginx --publish target=80,published=80 --replicas=5 "+
		"--network nginx-net nginx")
	p.types("n1", "service ls", "5/5")
	for _, n := range []string{"n1", "n2", "n3"} {
		p.awaitNginx("outside", port(n, 80))
	}
	p.types("n1", "network inspect nginx-net", `"Name": "my-nginx.`, `"Peers"`)
	p.refused("n2", 1, []string{"this node is a worker"}, "network", "inspect", "nginx-net") // an exception
	p.types("n1", "service inspect my-nginx", `"PublishedPort": 80`)
	p.types("n1", "network create -d overlay nginx-net-2")
	p.types("n1", "service update --network-add nginx-net-2 --network-rm nginx-net my-nginx")
	p.printsSoon(`"Containers": {}`, "network", "inspect", "nginx-net")
	p.types("n1", "network inspect nginx-net-2", `"Name": "my-nginx.`)
	p.types("n1", "service rm my-nginx")
	p.types("n1", "network rm nginx-net nginx-net-2")

	p.types("n1", "network create -d overlay my-overlay")
	p.types("n1", "service create --name my-nginx --network my-overlay --replicas 1 "+
		"--publish published=8080,target=80 nginx:latest")
	p.awaitNginx("outside", port("n1", 8080))
	p.types("n1", "network inspect my-overlay", `"Containers"`)
	p.types("n1", "service rm my-nginx")
	p.types("n1", "network rm my-overlay")
}

func (p page) attachableTutorial() {
	id := p.types("n1", "network create --driver=overlay --attachable test-net")
	first := p.onScreen("n1", "run -it --name alpine1 --network test-net alpine")
	p.types("n2", "run -dit --name alpine2 --network test-net alpine")
	p.lacks("n2", "swarmnet network ls", "test-net") // an exception
	p.types("n1", "network ls", id[:12])
	first.pings("alpine2")
	third := p.onScreen("n2", "run -it --rm --name alpine3 --network test-net alpine")
	third.pings("alpine1")
	third.leave("exit\r")
	first.leave("exit\r")
	p.types("n2", "container stop alpine2")
	p.types("n2", "container rm alpine2")
	p.types("n1", "container rm alpine1")
	p.types("n1", "network rm test-net")
}

const detachKeys = "\x10\x11"

// interactive is a command on a terminal.
type interactive struct {
	t        *testing.T
	keyboard *os.File
	screen   *background
	ended    chan int
}

// onScreen starts a command line of swarmnet on a terminal, and waits for a prompt.
func (p page) onScreen(node, line string) interactive {
	p.t.Helper()
	master, tty, err := process.OpenTerminal()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		tty.Close()
		master.Close()
	})
	if err := process.ResizeTerminal(master, 24, 80); err != nil {
		p.t.Fatal(err)
	}
	s := interactive{t: p.t, keyboard: master, screen: &background{}, ended: make(chan int, 1)}
	go io.Copy(s.screen, master)
	go func() {
		argv := strings.Fields("swarmnet " + line)
		code, err := p.Exec(p.t.Context(), lab.Command{Node: node, Argv: argv, Stdin: tty, Stdout: tty, Stderr: tty})
		if err != nil {
			code = -1
		}
		s.ended <- code
	}()
	if strings.Contains(line, "attach") { // the last prompt is not repeated
		master.WriteString("\r")
	}
	s.awaitPrompt(0, "")
	return s
}

// awaitPrompt waits until the screen shows a text and then a prompt, after an offset.
func (s interactive) awaitPrompt(offset int, want string) {
	s.t.Helper()
	shown := regexp.MustCompile(`(?s)` + regexp.QuoteMeta(want) + `.*[#>] `)
	labtest.Eventually(s.t, "the terminal to show "+shown.String(), func() error {
		if text := s.screen.text()[offset:]; !shown.MatchString(text) {
			return fmt.Errorf("it shows %q", text)
		}
		return nil
	})
}

func (s interactive) enter(line, want string) {
	s.t.Helper()
	offset := len(s.screen.text())
	s.keyboard.WriteString(line + "\r")
	s.awaitPrompt(offset, want)
}

func (s interactive) pings(hosts ...string) {
	s.t.Helper()
	for _, host := range hosts {
		s.enter("ping -c 2 "+host, "64 bytes from")
	}
}

// leave types keys after which the command must succeed.
func (s interactive) leave(keys string) {
	s.t.Helper()
	s.keyboard.WriteString(keys)
	labtest.Eventually(s.t, "the command to end", func() error {
		if len(s.ended) == 0 {
			return fmt.Errorf("it shows %q", s.screen.text())
		}
		return nil
	})
	if code := <-s.ended; code != 0 {
		s.t.Errorf("status %d: %q", code, s.screen.text())
	}
}
