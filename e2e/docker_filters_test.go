package e2e

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// filterWorld has objects of every kind. The containers begin in the order of the lines.
const filterWorld = `swarmnet node update --label-add zone=a n1
	swarmnet network create -d bridge --label tier=a near
	swarmnet network create -d bridge nearby
	swarmnet network create -d overlay --label tier=a --label env=test far
	for kind in secret config; do
		echo 1 | swarmnet $kind create --label tier=a pw -; echo 2 | swarmnet $kind create pw2 -
	done
	swarmnet volume create --label tier=a data1; swarmnet volume create data10
	box="--dns 127.0.0.9 --image localhost/app:1"
	swarmnet run -d --name db --label tier=a --label env=test --network near -p 8000:80 -v data1:/d $box
	swarmnet run --name failed --network none $box sh -c 'exit 3' || true
	docker create --name fresh --dns 127.0.0.9 --network near localhost/other:1
	swarmnet service create --name Web --label tier=a --label com.docker.stack.namespace=shop --replicas 2 \
		--pull never $box
	swarmnet service create --name once --mode replicated-job --label com.docker.stack.namespace=shop --pull never $box true
	swarmnet service create --name agent --mode global --constraint node.labels.zone==b -d -- sleep 1d`

// filterCase has the filters of a command, separated by spaces, and the names that they select. If a result begins with
// "!", both clients must refuse, with the rest in their message.
type filterCase struct {
	filters, want string
	// docker is the result of Docker's client, if docs/reference/from-docker.md says that it differs.
	docker string
}

const noObjects = "-"

// listFilters has the cases by the command that prints the names.
var listFilters = map[string][]filterCase{
	"node ls --format {{.Hostname}}": {
		{filters: "role=Manager", want: "n1"},
		{filters: "role=worker role=manager name=n2", want: "n2"},
		{filters: "role=managr", want: "!expected one of manager, worker"},
		{filters: "label=zone=a", want: "n1"},
		{filters: "node.label=zone", want: "n1"},
		{filters: "membership=pending", want: noObjects},
		{filters: "membership=yes", want: "!expected one of accepted, pending"},
		{filters: "availability=Active", want: "n1 n2"},
		{filters: "colour=red", want: `!there is no key "colour"`},
	},
	"service ls --format {{.Name}}": {
		{filters: "name=we", want: "Web"},
		{filters: "mode=global mode=replicated-job", want: "agent once"},
		{filters: "mode=globl", want: "!expected one of replicated, global"},
		{filters: "label=tier=a label=com.docker.stack.namespace", want: "Web"},
		{filters: "label=", want: "!expected the name of a label"},
		{filters: "runtime=container", want: "Web agent once"},
	},
	"service ps Web --format {{.Name}}": {
		{filters: "desired-state=Running", want: "Web.1 Web.2"},
		{filters: "desired-state=shutdown", want: noObjects},
		{filters: "desired-state=runing", want: "!expected one of ready, running"},
		{filters: "node=self", want: "Web.1 Web.2"},
		{filters: "node=$NODE", want: "Web.1 Web.2"},
		{filters: "node=n2", want: noObjects},
		{filters: "node=nosuch", want: "!nosuch"},
		{filters: "name=Web.2", want: "Web.2"},
	},
	"stack ps shop --format {{.Name}}": {
		{filters: "node=self service=Web", want: "Web.1 Web.2"},
		{filters: "service=nosuch", want: "!nosuch"},
		{filters: "label=tier=a", want: "Web.1 Web.2"},
		{filters: "desired-state=draining desired-state=running name=Web", want: "Web.1 Web.2"},
	},
	"service ps once --format {{.Node}}": {
		{filters: "desired-state=complete", want: "n1"},
		{filters: "desired-state=running", want: "n1", docker: noObjects},
	},
	"secret ls --format {{.Name}}": {
		{filters: "name=pw", want: "pw pw2"},
		{filters: "names=pw", want: "pw"},
	},
	"config ls --format {{.Name}}": {
		{filters: "label=tier=a name=p", want: "pw"},
	},
	"network ls --format {{.Name}}": {
		{filters: "name=^near$", want: "near"},
		{filters: "name='('", want: "!missing closing )"},
		{filters: "type=builtin", want: "bridge host none"},
		{filters: "type=custom scope=swarm", want: "far ingress"},
		{filters: "scope=node label=tier", want: "near"},
		{filters: "scope=swam", want: "!expected one of node, cluster"},
		{filters: "driver=null", want: "none"},
		{filters: "driver=none", want: "none"},
		{filters: "dangling=1", want: "far nearby"},
		{filters: "dangling=maybe", want: "!expected true or false"},
		{filters: "dangling=false dangling=true", want: "!dangling takes only one value"},
	},
	"volume ls --format {{.Name}}": {
		{filters: "name=^data1$", want: "data1"},
		{filters: "name=ata1", want: "data1 data10"},
		{filters: "name='*data'", want: "!error parsing regexp"},
		{filters: "dangling=1", want: "data10"},
		{filters: "driver=local label=tier", want: "data1"},
	},
	"image ls --format {{.Repository}}:{{.Tag}}": {
		{filters: "reference='localhost/a*'", want: "localhost/app:1 localhost/app:2"},
		{filters: "reference='*/*:1'", want: "localhost/app:1 localhost/other:1"},
		{filters: "reference='[a'", want: "!syntax error in pattern"},
		{filters: "label=built=one", want: "localhost/app:1"},
		{filters: "dangling=0 until=2999-01-01 label=built", want: "localhost/app:1 localhost/app:2"},
		{filters: "since=localhost/nosuch", want: "!No such image: localhost/nosuch"},
		{filters: "until=soon", want: "!expected a time"},
	},
	"ps --format {{.Names}}": {
		{filters: "is-task=1", want: "Web.1 Web.2"},
		{filters: "status=Created", want: "fresh"},
		{filters: "status=dead", want: noObjects},
		{filters: "status=up", want: "!expected one of created, running"},
		{filters: "exited=3", want: "failed"},
		{filters: "exited=x", want: "!expected an exit status"},
		{filters: "label=built=one label=env", want: "db"},
		{filters: "label=com.docker.swarm.service.name=Web", want: "Web.1 Web.2"},
		{filters: "publish=7999-8001/tcp expose=80", want: "db"},
		{filters: "publish=http", want: "!expected a port or a range"},
		{filters: "volume=data1 health=none", want: "db"},
		{filters: "ancestor=$IMAGE is-task=false", want: "db"},
		{filters: "ancestor=localhost/app is-task=false", want: "db", docker: noObjects},
	},
	"ps -a --filter is-task=false --format {{.Names}}": {
		{filters: "name=^/db$ name=^f.*h", want: "db fresh"},
		{filters: "since=db before=fresh", want: "failed"},
		{filters: "since=nosuch", want: "!nosuch"},
		{filters: "network=near", want: "db fresh"},
		{filters: "network=none", want: "failed"},
	},
}

// pruneFilters are given to a prune of the objects p1, p2 and p3. The results name those that are left. p1 has the
// labels p and a=1, p2 also has b, and p3 has only p.
var pruneFilters = []filterCase{
	{filters: "label=a=1 label=b", want: "p1 p3"},
	{filters: "label=p 'label!=a' 'label!=b'", want: "p2"},
	{filters: "'label!='", want: "!expected the name of a label"},
	{filters: "name=p1", want: `!there is no key "name"`},
}

func TestContainersHaveTheSameFiltersInBothClients(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	d := dockerNode{page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}}
	d.startContainerd("n1")
	d.awaitContainerd("n1")
	for name, labels := range map[string]map[string]string{
		"app:1": {"built": "one"}, "app:2": {"built": "two"}, "other:1": nil,
	} {
		d.load(name, map[string]any{"Labels": labels, "Cmd": []string{"sleep", "1d"}, "StopSignal": "SIGKILL"})
	}
	d.sh("n1", dockerAPI+filterWorld)
	shortIDs := strings.NewReplacer(
		"$NODE", d.sh("n1", "swarmnet node ls -q --filter name=n1"),
		"$IMAGE", d.sh("n1", "swarmnet images -q localhost/app:1"))
	for command, cases := range listFilters {
		for _, c := range cases {
			c.filters = shortIDs.Replace(c.filters)
			d.compareClients(c, "$C "+command+" $FILTERS")
		}
	}
	d.comparePrunes()
}

func (d dockerNode) comparePrunes() {
	const each = `for p in 'p1 --label a=1' 'p2 --label a=1 --label b' p3; do set -- $p; name=$1; shift; `
	byAge := []filterCase{
		{filters: "label=p until=1h", want: "p1 p2 p3"},
		{filters: "label=p until=2999-01-01", want: noObjects},
		{filters: "until=1h until=2h", want: "!until takes only one value"},
	}
	for _, kind := range []struct {
		create, prune, list string
		more                []filterCase
	}{
		{"create --label p $@ --name $name --network none localhost/other:1",
			"container prune", "ps -a --format {{.Names}}", byAge},
		{"network create --label p $@ $name", "network prune", "network ls --format {{.Name}}", byAge},
		{"volume create --label p $@ $name", "volume prune -a", "volume ls -q", nil},
	} {
		for _, c := range slices.Concat(pruneFilters, kind.more) {
			// Objects that the last case has left cannot be created again.
			d.compareClients(c, each+"docker "+kind.create+" >/dev/null 2>&1 || true; done; "+
				"$C "+kind.prune+" -f $FILTERS >/dev/null; $C "+kind.list+" --filter label=p")
		}
	}
	config := map[string]any{"Labels": map[string]string{"p": "1"}}
	archive := imageArchive(d.t, "localhost/p:1", labimage.New(config, busyboxLayer(d.t)))
	for _, c := range []filterCase{
		{filters: "label=p=2", want: "localhost/p"},
		{filters: "label=p 'label!=p=1'", want: "localhost/p"},
		{filters: "label=p until=2999-01-01", want: noObjects},
		{filters: "until=", want: "!expected a time"},
	} {
		d.compareClients(c, "swarmnet load -i "+archive+" >/dev/null; $C image prune -af $FILTERS >/dev/null; "+
			"$C image ls --filter label=p --format {{.Repository}}")
	}
}

// compareClients runs a script with each client as $C, and the flags for the filters as $FILTERS.
func (d dockerNode) compareClients(c filterCase, text string) {
	d.t.Helper()
	text = strings.Replace(text, "$FILTERS", "--filter "+strings.ReplaceAll(c.filters, " ", " --filter "), 1)
	for client, want := range map[string]string{"swarmnet": c.want, "docker": cmp.Or(c.docker, c.want)} {
		line := strings.ReplaceAll(text, "$C", client)
		r, err := d.runScript(script{node: "n1", text: dockerAPI + line, shell: "bash -ec", status: anyStatus})
		d.succeeds(err)
		if cause, isRefused := strings.CutPrefix(want, "!"); isRefused {
			if r.Code == 0 || r.Stdout != "" || !strings.Contains(r.Stderr, cause) || strings.Count(r.Stderr, "\n") != 1 {
				d.t.Errorf("%s: status %d, %q, %q; want one line with %q", line, r.Code, r.Stdout, r.Stderr, cause)
			}
			continue
		}
		names := strings.Fields(taskSuffix.ReplaceAllString(r.Stdout, ""))
		slices.Sort(names)
		if got := cmp.Or(strings.Join(names, " "), noObjects); r.Code != 0 || got != want {
			d.t.Errorf("%s: status %d, %q, %q; want %q", line, r.Code, got, r.Stderr, want)
		}
	}
}

// taskSuffix matches the id in the name of a task's container.
var taskSuffix = regexp.MustCompile(`\.[0-9a-z]{25}\b`)
