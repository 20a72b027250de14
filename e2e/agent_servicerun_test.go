package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// runsOfWeb is a cluster whose service web runs on n2, with the start of an operator's script.
type runsOfWeb struct {
	cluster
	operator string
}

func (c runsOfWeb) exits(status int, line string, pieces ...string) {
	c.t.Helper()
	c.mustScript(script{node: lab.Outside, text: c.operator + line, status: status, pieces: pieces})
}

// begin starts a run that exits with 0 at its stop signal, and that adds a line to a file at each start.
func (c runsOfWeb) begin(starts string) *background {
	b := c.startCommand(lab.Outside, "sh", "-c", c.operator+
		`swarmnet service run web sh -c 'trap "exit 0" TERM; echo start >>`+starts+`; echo up; sleep 1d & wait'
		echo status $?`)
	b.prints(c.t, "up")
	return b
}

func TestE2EServiceRun(t *testing.T) {
	long(t)
	t.Parallel()
	c := runsOfWeb{cluster: managerWithWorkers(t, 1)}
	c.operator = c.laptop("operator")
	c.sh("n1", `swarmnet network create -d overlay app
		create() { swarmnet service create --network app --update-monitor 1ms "$@" -- swarmnet whoami; }
		create --name db --allow-from web --constraint node.hostname==n1
		create --name other
		create --name web -p 8080:80 --hostname front -e A=1 -e B=2 -e 'WHO={{.Service.Name}}.{{.Task.Slot}}' \
			--constraint node.hostname==n2`)

	c.exits(7, `swarmnet service run -e B=3 web sh -c 'echo $A $B $WHO; exit 7'`, "1 3 web.1")
	c.exits(0, "head -c 9000000 /dev/zero | swarmnet service run -i web cat | wc -c", "9000000")
	c.exits(0, "swarmnet service run web swarmnet probe ask http://db", `"service":"db"`)
	c.exits(0, "swarmnet service run other swarmnet probe ask --timeout 1s http://db", `"service":""`)
	c.exits(0, `test $(swarmnet service run web getent ahostsv4 tasks.web front | grep -c STREAM) = 2`)
	c.exits(127, "swarmnet service run web no-such-program", "has not run")
	c.exits(125, "swarmnet service run web", "expected a command")
	c.exits(125, "swarmnet service run nobody true", "nobody")
	c.exits(125, c.laptop("read-only")+"swarmnet service run web true")
	c.lacks("n1", "swarmnet service ls", "-run-")

	failed := c.sh("n1", "swarmnet service run -d web sh -c 'echo broken; exit 3'")
	c.awaitOutput("n1", "swarmnet service ps "+failed, "exit status 3")
	c.exits(0, "swarmnet service logs "+failed, "broken")
	c.exits(1, "swarmnet service update --force "+failed, "is a run")
	c.exits(1, "swarmnet service scale "+failed+"=2", "is a run")
	c.awaitScript(script{node: "n1", text: "swarmnet doctor"})

	starts := filepath.Join(t.TempDir(), "starts")
	drained := c.begin(starts)
	c.exits(0, "swarmnet service update --force web")
	c.must("n1", "node", "update", "--availability", "drain", "n2")
	drained.prints(t, "may be incomplete: node drained\nstatus 125")
	c.must("n1", "node", "update", "--availability", "active", "n2")

	lost := c.begin(starts)
	c.succeeds(c.Kill("n2"))
	lost.prints(t, "the result is unknown")
	lost.prints(t, "status 125")
	c.startDaemon("n2", "--remote-exec", "off")
	c.awaitOutput("n1", "swarmnet service ps $(swarmnet service ls -q -f name=web-run) | grep -c Failed", "^2$")
	c.exits(125, "swarmnet service run web sh -c 'echo start >>"+starts+"'", "has not run", "add -d")
	if text, err := os.ReadFile(starts); strings.Count(string(text), "start") != 2 {
		t.Errorf("two runs have started, and have written %q, %v", text, err)
	}

	c.must("n1", "service", "rm", "web")
	c.lacks("n1", "swarmnet service ls", "-run-")
}

// A console without a client would hold its locks for ever.
func TestE2EConsoleHangsUp(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	operator := c.laptop("operator")
	c.sh("n1", `swarmnet service create --name web --update-monitor 1ms --stop-grace-period 1h \
		--constraint node.hostname==n2 -- sleep 1d`)
	// This program holds a lock, and survives the signals that a container's first process ignores.
	const program = `cd $1; trap 'echo hung up >signals' HUP; trap '' TERM; exec 9>lock; flock 9
		echo up; while :; do sleep 1 || true; done`
	open := func(c cluster, node string) (dir string) {
		dir = c.t.TempDir()
		c.succeeds(os.WriteFile(dir+"/program", []byte(program), 0o644))
		c.startCommand(node, "sh", "-c", operator+"cd "+dir+`; mkfifo keys; exec 3<>keys
			script -qec 'echo $$ >client; exec swarmnet service run -it web sh $PWD/program $PWD' /dev/null <&3`,
		).prints(c.t, "up")
		return dir
	}
	awaitHangUp := func(c cluster, dir string) {
		c.awaitScript(script{node: "n1", text: "cd " + dir + "; grep 'hung up' signals; flock -n lock true"})
	}

	piped := t.TempDir()
	c.startCommand(lab.Outside, "sh", "-c", operator+"cd "+piped+`; mkfifo in; exec 3<>in; echo half >&3; echo $$ >client
		exec swarmnet service run -i web sh -c "cd $PWD; flock lock cat; touch ended" <&3`).prints(t, "half")
	c.sh(lab.Outside, "kill -KILL $(cat "+piped+"/client)")

	for _, signal := range []string{"KILL", "TERM", "HUP"} {
		t.Run("the client gets "+signal, func(t *testing.T) {
			c := cluster{c.Lab, t}
			dir := open(c, lab.Outside)
			c.sh(lab.Outside, "kill -"+signal+" $(cat "+dir+"/client)")
			awaitHangUp(c, dir)
		})
	}
	t.Run("the connection is cut", func(t *testing.T) {
		c := cluster{c.Lab, t}
		dir := open(c, "n3")
		c.succeeds(c.Cut("n3"))
		awaitHangUp(c, dir)
	})
	t.Run("the daemon crashes", func(t *testing.T) {
		c := cluster{c.Lab, t}
		dir := open(c, lab.Outside)
		c.succeeds(c.Stop("n2", true))
		c.startDaemon("n2")
		awaitHangUp(c, dir)
	})

	t.Log("the command that reads a pipe still waits for the rest")
	c.sh("n1", "cd "+piped+"; test ! -e ended; flock -n lock true || echo held", "held")
}

func TestContainersRunPsqlBehindAPolicy(t *testing.T) {
	slowContainers(t)
	dir, files := postgresFiles(t)
	image := programImage(t, postgresImage, postgresStart, append(files, dir+"/bin/psql")...)
	c := runsOfWeb{cluster: withWorkers(t, 2, image)}
	c.operator = c.laptop("operator") + "cd " + t.TempDir() + "\n"
	shared := t.TempDir()
	c.exits(0, `echo hidden >key; cat >stack.yml <<'END'
services:
  db:
    image: `+postgresImage+`
    pull_policy: never
    dns: 192.0.2.254
    stop_signal: SIGINT
    volumes: [data:/data]
    deploy: {labels: {swarmnet.allow-from: "web,bare"}}
  web:
    image: `+postgresImage+`
    pull_policy: never
    dns: 192.0.2.254
    entrypoint: [""]
    command: [sleep, 1d]
    init: true
    stop_grace_period: 3s
    environment: {PGHOST: db, PGUSER: web, PGDATABASE: postgres, NODE: "{{.Node.Hostname}}"}
    secrets: [key]
    volumes: [`+shared+`:/shared]
    x-swarmnet: {on-node-loss: replace} # or the deploy would find that the nodes of a lab share the folder
  bare:
    image: `+postgresImage+`
    pull_policy: never
    dns: 192.0.2.254
    entrypoint: [""]
    command: [sleep, 1d]
    environment: {PGHOST: db, PGUSER: web, PGDATABASE: postgres}
    deploy: {replicas: 0}
volumes: {data: {labels: {swarmnet.exclusive: "true"}}}
secrets: {key: {file: key}}
END
		swarmnet stack deploy -c stack.yml shop`)
	psql := " shop_web " + dir + "/bin/psql -XqAt "
	c.awaitScript(script{node: lab.Outside, text: c.operator + "swarmnet service run" + psql + "-c 'select 1'"})

	c.exits(0, `seq -w 2500000 >in
		swarmnet service run -i`+psql+`-c 'create table big (n text)' -c 'copy big from stdin' <in
		swarmnet service run`+psql+`-c 'copy (select n from big order by n) to stdout' | cmp in
		wc -c <in`, "20000000")
	c.exits(0, `mkfifo keys; exec 3<>keys; printf '%s\n' 'select 6*111;' '\q' >&3
		script -qec 'swarmnet service run -it`+psql+`-P pager=off' /dev/null <&3`, "postgres=#", "666")
	// As the container's first process, psql survives SIGHUP.
	console := c.startCommand(lab.Outside, "sh", "-c", c.operator+`exec 3<>keys; echo 'begin; lock big; select 7*111;' >&3
		script -qec 'echo $$ >client; exec swarmnet service run -it shop_bare `+dir+`/bin/psql -XqAt -P pager=off' \
			/dev/null <&3`)
	console.prints(t, "777")
	c.exits(0, `kill -KILL $(cat client)
		swarmnet service run`+psql+`-c "set lock_timeout = '1min'" -c 'drop table big'`)
	c.exits(0, `test $(swarmnet service run shop_web sh -c 'echo $NODE') = \
		$(swarmnet service ps --format '{{.Node}}' shop_web)`)
	c.exits(127, "swarmnet service run shop_web no-such-program")
	c.exits(125, "swarmnet service run shop_db true", "exclusive", "swarmnet exec shop_db")

	slow := c.sh("n1", `swarmnet service run -d shop_web sh -c 'trap "" TERM; cat /run/secrets/key; sleep 1d'`)
	c.awaitOutput("n1", "swarmnet service logs "+slow, "hidden")
	c.exits(0, "swarmnet stack deploy --prune -c stack.yml shop; swarmnet service ps "+slow, "Running")
	c.exits(0, `swarmnet stack rm shop; test -z "$(swarmnet service ls -q; swarmnet secret ls -q)"`)
}
