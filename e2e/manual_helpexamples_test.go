package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// helpPage has the examples in the help of one command.
type helpPage struct {
	command  string
	examples []string
}

// helpPages reads the help texts that TestHelp of package cli keeps equal to the real ones.
func helpPages(t *testing.T) (pages []helpPage) {
	files, _ := filepath.Glob("../cmd/internal/cli/testdata/help/*.txt")
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for text := range strings.SplitSeq(string(b), "$ swarmnet ") {
			command, _, _ := strings.Cut(text, " --help\n")
			if _, rest, ok := strings.Cut(text, "\nExamples:\n  "); ok {
				block, _, _ := strings.Cut(rest, "\n\n")
				pages = append(pages, helpPage{command, strings.Split(block, "\n  ")})
			}
		}
	}
	if len(pages) < 60 {
		t.Fatalf("only %d commands have examples", len(pages))
	}
	return pages
}

// exampleFuncs are the shell functions of the scripts below.
const exampleFuncs = `s() { swarmnet "$@"; }
box() { s run -d --name "$@" -- swarmnet whoami; }
await() { for _ in $(seq 600); do eval "$1" && return; sleep .1; done; false; }
`

// exampleWorld creates the objects that examples name, and removes those that they create.
const exampleWorld = `s ps -aq -f is-task=false | xargs -r swarmnet rm -f
s network inspect mynet >/dev/null || s network create mynet
s network inspect app >/dev/null || s network create -d overlay --attachable app
s service inspect web >/dev/null ||
  s service create --name web --network app -p 8080:80 --update-monitor 1ms --rollback-monitor 1ms -- swarmnet whoami
box db --network mynet --network app -p 5432:5432
`

// exampleNeeds has a script for the examples that need more than exampleWorld, by their beginnings.
var exampleNeeds = map[string]string{
	"--host 192.0.2.1:4747 --cert-path admin": "rm -rf admin; s cluster admin-cert -o admin",

	"address update": "s address create --ip 192.0.2.100 front",

	"cluster admin-cert renew":    "s cluster admin-cert --name alice --role operator -o renewed",
	"cluster admin-cert revoke a": "s cluster admin-cert --name alice -o revoked",
	"cluster init --adv":          "s cluster leave --force",
	"cluster init --default":      "s cluster leave --force",
	"cluster join-token rm":       "s cluster join-token --uses 1 worker",
	"cluster restore cluster":     "s cluster backup cluster.backup; s cluster leave --force",
	"cluster restore --pass":      "s cluster backup --passphrase-file secret sealed.backup; s cluster leave --force",
	"cluster unlock-key":          "s cluster update --autolock",
	"config update":               "s config create site site.conf",
	"context create":              "rm -rf admin; s cluster admin-cert -o admin",
	"cp site": "s load -i shop.tar.gz; s run --name shop -u 0 --dns 127.0.0.9 --image shop:1 --entrypoint /bin/sh " +
		"-- -c 'mkdir -p /etc/nginx/conf.d /var/log'",
	"image forget":                "s load -i shop.tar.gz",
	"image save":                  "s load -i shop.tar.gz",
	"save":                        "s load -i shop.tar.gz",
	"rmi":                         "s rm -f shop",
	"kill -s":                     "box web; box proxy",
	"network connect --alias":     "s network disconnect app db",
	"network connect --ip":        "s network create --subnet 10.20.0.0/24 back",
	"network create mynet":        "s rm -f db; s service rm web; s network rm mynet app back",
	"network rm":                  "s rm -f db",
	"network update --internal":   "s network create -d overlay db",
	"node demote":                 "s node promote n3; await 's node ls | grep Reachable'",
	"node rm n3":                  "await 's node ls | grep -E \"Down|Disconnected\"'",
	"rm db":                       "s stop db",
	"rm -f":                       "box other",
	"run -d --name db":            "s rm -f db",
	"secret update":               "s secret create db-password password.txt",
	"service create --name agent": "s node update --label-add zone=a n1",
	"service create --name web":   "s service rm web",
	"service holds shop_db":       "s service create -d --name shop_db -- swarmnet whoami",
	"service release pg": "s service create --name pg --mount type=bind,source=/run,target=/mnt -- sleep 1d; " +
		"s service scale pg=0; await 's service ps -q pg >tasks && absent . tasks'",
	"service rm":               "s service create -d --name api -- swarmnet whoami",
	"service rollback":         "s service update --label-add a=b web",
	"service scale":            "s service create -d --name api -- swarmnet whoami",
	"service update --env-add": "s service update --replicas 1 --host-add db:192.0.2.6 web",
	"stack ps":                 "s stack deploy -c stack.yml shop",
	"stack services":           "s stack deploy -c stack.yml shop",
	"start -ai":                "s run -i --name shell -- sh",
	"start db":                 "s stop db",
	"stop $(":                  "box other -l tier=test",
	"volume export":            "s volume create pgdata; s volume create logs",
	"volume forget": "s load -i shop.tar.gz; s service create --name lost --mode replicated-job -u 0 " +
		"--dns 127.0.0.9 -v lostdata:/d --image shop:1 --entrypoint /bin/sh -- -c '>/d/f'; " +
		"await 's volume ls --cluster | grep lostdata.*ago'; rm -r $(s volume inspect -f {{.Mountpoint}} lostdata); " +
		"await 's volume ls --cluster | grep missing'",
	"volume move": "await 's volume ls --cluster | grep pgdata'",
	"volume rm":   "s ps -aq -f is-task=false | xargs -r swarmnet rm -f",
	"wait":        "s run -d --name job -- true",
}

// publicImage matches an image that an example takes from a registry, with the space before it. Its group is the flag
// or command that precedes it, if any.
const publicImage = `(--image|pull) \S+| (?:nginx:alpine|alpine|redis)\b`

var (
	// endlessExample matches the examples that run until they are interrupted.
	endlessExample = regexp.MustCompile(`logs -f|--watch|events --filter|daemon --|dashboard|port-forward`)
	// terminalExample matches the examples that need a terminal.
	terminalExample = regexp.MustCompile(` -it | attach | prune --filter`)
	// changesWorld matches the commands after which exampleWorld must run again.
	changesWorld = regexp.MustCompile(`(connect|create|kill|prune|rename|rm|run|stop)$`)
	// imageExample matches the examples that need containerd.
	imageExample = regexp.MustCompile(publicImage + `|swarmnet (images?|pull|load|rmi|save|tag|cp|volume)\b`)
	// membersExample matches the examples that change the members of the cluster.
	membersExample = regexp.MustCompile(`^(cluster (init|join|leave|restore|unlock)|node (promote|demote|rm))$|^daemon`)
)

// exampleDir returns a working directory with the files and programs that examples name.
func exampleDir(t *testing.T) string {
	dir := t.TempDir()
	files := map[string]string{
		"program": "#!/bin/sh\nexec swarmnet whoami\n", "secret": "a long passphrase\n",
		"daemon.yaml": "log-level: warn\n", "production.yml": "services: {web: {environment: [MODE=live]}}\n",
		"stack.yml": "services: {web: " + idleService + "}\n", "site.conf": "a\n", "password.txt": "a\n",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// exampleScript returns a script that prepares and runs an example. Paths of the host are replaced by some in dir.
func exampleScript(dir, line string) string {
	script := "cd " + dir + "; export XDG_CONFIG_HOME=$PWD\n" + exampleFuncs
	for beginning, needs := range exampleNeeds {
		if strings.HasPrefix(line, "swarmnet "+beginning) {
			script += needs + "\n"
		}
	}
	line = regexp.MustCompile(`/opt/\S+|postgres`).ReplaceAllLiteralString(line, dir+"/program")
	line = regexp.MustCompile(`/etc/\S+\.yaml`).ReplaceAllLiteralString(line, "daemon.yaml")
	line = strings.ReplaceAll(line, "~/", dir+"/")
	if strings.HasPrefix(line, "swarmnet daemon") && line != "swarmnet daemon shutdown" {
		line += " --data-dir $PWD/data"
	}
	switch {
	case endlessExample.MatchString(line):
		line = "timeout 1 " + line + " || [ $? = 124 ]"
	case terminalExample.MatchString(line):
		answer := "exit"
		if strings.Contains(line, "prune") {
			answer = "y"
		}
		// The input stays open, because script would send an end of file otherwise.
		line = fmt.Sprintf("rm -f keys; mkfifo keys; exec 3<>keys; echo %s >&3; script -qec %q /dev/null <&3",
			answer, line)
	}
	return script + line
}

// TestE2EHelpExamples runs every example of every help text, except those with images. Each must succeed.
func TestE2EHelpExamples(t *testing.T) {
	slow(t)
	var ofLab, ofMembers []string
	var others []helpPage
	for _, p := range helpPages(t) {
		switch {
		case p.command == "lab load": // it needs containerd: see TestContainersInALab
		case p.command == "compose": // see TestContainersOfAProjectInHelpExamples
		case strings.HasPrefix(p.command, "lab "):
			ofLab = append(ofLab, p.examples...)
		case membersExample.MatchString(p.command):
			ofMembers = append(ofMembers, p.examples...)
		default:
			p.examples = slices.DeleteFunc(p.examples, imageExample.MatchString)
			others = append(others, p)
		}
	}
	t.Run("lab", func(t *testing.T) {
		t.Parallel()
		labExamples(t, ofLab)
	})
	t.Run("members", func(t *testing.T) {
		t.Parallel()
		for i, line := range ofMembers {
			t.Run(fmt.Sprint(i), func(t *testing.T) { membersExampleOnOwnLab(t, line) })
		}
	})
	t.Run("others", func(t *testing.T) {
		t.Parallel()
		c, dir := managerWithWorkers(t, 1), exampleDir(t)
		for i, p := range others {
			if i == 0 || changesWorld.MatchString(others[i-1].command) {
				c.bash("n1", exampleFuncs+exampleWorld)
			}
			for _, line := range p.examples {
				script := exampleScript(dir, line)
				if slices.Contains([]string{"diff", "doctor", "trace"}, p.command) { // they fail during changes
					script = fmt.Sprintf("example() { %s\n}\n%sawait example", script, exampleFuncs)
				}
				c.bash("n1", script)
			}
		}
	})
}

// TestContainersOfHelpExamples runs the examples with images. One in a registry of the lab stands for the public ones.
func TestContainersOfHelpExamples(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker-registry", "openssl")
	t.Parallel()
	c, dir := managerWithWorkers(t, 0), exampleDir(t)
	c.startContainerd("n1")
	c.awaitContainerd("n1")
	c.bash("n1", fmt.Sprintf("install -D -t %s/certs.d/%s %s/ca.crt", c.DockerConfig("n1"), tlsRegistry,
		c.startRegistries()))
	c.logIn("n1", registryPassword)
	const public = plainRegistry + "/public:1"
	c.bash("n1", fmt.Sprintf("ctr images import --no-unpack %s; ctr images push --plain-http -u ann:%s %s %s",
		whoamiArchive(t), registryPassword, public, whoamiImage))
	shop := imageArchive(t, "docker.io/library/shop:1", appOf(t, "one"))
	c.bash("n1", "gzip <"+shop+" >"+dir+"/shop.tar.gz")
	named := regexp.MustCompile(publicImage)
	for _, p := range helpPages(t) {
		for _, line := range p.examples {
			if imageExample.MatchString(line) {
				line = named.ReplaceAllString(line, "$1 "+tlsRegistry+"/public:1")
				c.bash("n1", exampleScript(dir, strings.Replace(line, "docker save shop:1", "cat "+shop, 1)))
			}
		}
	}
}

// TestContainersOfAProjectInHelpExamples runs the examples that need Compose.
func TestContainersOfAProjectInHelpExamples(t *testing.T) {
	slowContainers(t)
	c := upForProjects(t, lab.Config{})
	c.write("n1", "compose.yml", strings.Replace(shopProject, "name: shop", "name: site", 1))
	c.write("n1", "shop.yml", shopProject)
	for _, p := range helpPages(t) {
		if p.command == "compose" {
			c.do("n1", c.path+strings.Join(p.examples, "\n"))
		}
	}
	c.awaitOutput("n1", "swarmnet compose projects", `shop +n2 +running`)
	c.awaitOutput("n1", "swarmnet compose projects", `site +n1 +running`)
}

func membersExampleOnOwnLab(t *testing.T, line string) {
	var c cluster
	node := "n1"
	switch {
	case strings.Contains(line, " daemon"):
		c = cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}
	case strings.Contains(line, " join "):
		c, node = hosts(t, 2), "n2"
		c.must("n1", "cluster", "init")
		token := c.bash("n1", "swarmnet cluster join-token -q worker")
		line = "echo " + token + " >worker.token; " + line
	case strings.HasSuffix(line, " leave"):
		c, node = managerWithWorkers(t, 1), "n2"
	case strings.Contains(line, " unlock "):
		c = managerWithWorkers(t, 0)
		line = "echo " + c.unlockKeyIn(c.must("n1", "cluster", "update", "--autolock")) + " >unlock.key; " + line
		c.crashDaemon("n1", "locked")
	case strings.Contains(line, " node "):
		c = managerWithWorkers(t, 2)
		if strings.HasSuffix(line, "rm n3") {
			c.must("n3", "cluster", "leave")
		}
	default:
		c = managerWithWorkers(t, 0)
	}
	c.bash(node, exampleScript(exampleDir(t), line))
}

// labExamples runs the examples of `swarmnet lab` on this machine, with a lab name of the test's own.
func labExamples(t *testing.T, lines []string) {
	rank := func(line string) int { // other commands come after up
		order := []string{"demo", "up", "", "add", "narrow", "cut", "heal", "stop", "start", "kill", "down"}
		if i := slices.Index(order, strings.Fields(line)[2]); i >= 0 {
			return i
		}
		return slices.Index(order, "")
	}
	slices.SortStableFunc(lines, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	name, dir := labtest.Name(t), t.TempDir()
	t.Cleanup(func() { exec.Command(binary, "lab", "--name", name, "down").Run() }) //nolint:errcheck // it may be down
	for _, line := range lines {
		script := exampleScript(dir, line)
		if strings.HasPrefix(line, "swarmnet lab up") {
			script = "swarmnet lab down || true\n" + script +
				"\nswarmnet lab exec n1 -- swarmnet service create --name web -p 8080:80 -- swarmnet whoami"
		}
		script = strings.ReplaceAll(script, "swarmnet lab ", "swarmnet lab --name "+name+" ")
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
}
