package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

const (
	redisProgram = "/usr/bin/redis-server"
	// diskRoot is a folder that differs between nodes, and survives a power cut.
	diskRoot = "/run/srv"
	// homeNode has the data and suffers the faults, and spareNode is the other node that can run containers.
	homeNode, spareNode = "n2", "n3"
	// orders is the data of the services that have any.
	orders = "orders"
)

// The outcomes in the table of volume-rules.md.
const (
	restartsAnywhere = "restarts"
	keepsItsData     = "keeps its data"
	movesToSpare     = "moves"
	waitsForHome     = "waits"
)

// shape is a service in the form of a popular image or stack file.
type shape struct {
	row     string // its name in the table
	key     string
	image   string
	file    string // the file that it serves, or "" for Redis
	more    string // further keys of the service
	isGiven bool   // no task writes the file
}

var ordinaryShapes = []shape{
	{row: "cache", key: "cache", image: "redis"},
	{
		row: "proxy", key: "proxy", image: "web", file: "/etc/nginx/site.conf", isGiven: true,
		more: `volumes: ["./conf:/etc/nginx", "./logs:/var/log/nginx"]`,
	},
	{row: "static site", key: "site", image: "site", file: "/www/index.html", isGiven: true},
	{row: "Java service", key: "java", image: "java", file: "/tmp/session"},
	{row: "database", key: "db", image: "db", file: "/var/lib/db/rows", more: `volumes: ["rows:/var/lib/db"]`},
	{row: "database without a declared volume", key: "baredb", image: "db", file: "/var/lib/db/rows"},
	{row: "Redis with `appendonly`", key: "queue", image: "redis", more: `command: [--appendonly, "yes"]`},
	{
		row: "uploads", key: "uploads", image: "web", file: "/uploads/photo", isGiven: true,
		more: `volumes: ["./uploads:/uploads"]`,
	},
	{
		row: "uploads in a checkout", key: "media", image: "web", file: "/media/photo", isGiven: true,
		more: `volumes: ["./media:/media"]`,
	},
}

// ordinaryClients has the command that deploys each stack.
var ordinaryClients = []struct{ stack, deploy string }{
	{"ours", "swarmnet stack deploy --resolve-image never -c compose.yml ours"},
	{"theirs", dockerAPI + "docker stack deploy --detach=true --resolve-image never -c compose.yml theirs"},
}

// The expected outcomes are read from the manual. Only the workloads judge: each reports its start to the test, and
// answers at a published port. All rows of both clients share each fault, because a lab for each would take too long.
func TestContainersOfOrdinaryStacksFollowTheTable(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker", redisProgram)
	t.Parallel()
	o := newOrdinaryLab(t)

	t.Log("the uploads choose their node, and all others join them")
	isUpload := func(s *ordinaryService) bool { return s.isGiven && s.outcomes["drain"] == waitsForHome }
	o.deploy(isUpload)
	o.awaitAll("the uploads", func(s *ordinaryService, answer string) error {
		if !isUpload(s) {
			return nil
		}
		return o.servesFrom(s, homeNode, answer)
	})
	o.setAvailability(spareNode, "pause")
	o.deploy(nil)
	o.awaitAtHome()
	o.askAll("put")
	o.setAvailability(spareNode, "active")

	o.column("update", func() {
		o.version = "2"
		o.deploy(nil)
	})
	o.column("crash", func() {
		for _, node := range []string{homeNode, spareNode} {
			o.sh(node, "swarmnet ps -q | xargs -r swarmnet kill")
		}
	})

	o.gatherAtHome()
	o.editSettings("edited")
	o.column("drain", func() { o.setAvailability(homeNode, "drain") })
	o.setAvailability(homeNode, "active")

	o.gatherAtHome()
	o.column("power cut", func() { o.succeeds(o.Kill(homeNode)) })
	o.bootWithDisk(homeNode)
	o.awaitAll("the return of the node", func(s *ordinaryService, answer string) error {
		if s.hasData() {
			return o.servesFrom(s, homeNode, answer)
		}
		return o.servesFrom(s, spareNode, answer)
	})
}

// ordinaryService is a shape in the stack of one client.
type ordinaryService struct {
	shape
	stack    string
	port     int
	outcomes map[string]string // by column
}

func (s *ordinaryService) name() string  { return s.stack + "_" + s.key }
func (s *ordinaryService) hasData() bool { return s.outcomes["power cut"] == waitsForHome }

// taskStart is the report of a workload that has started.
type taskStart struct{ node, version string }

type ordinaryLab struct {
	stacks
	services          []*ordinaryService
	version, settings string
	isFilled          bool // the test has given the services their data

	mu     sync.Mutex
	starts map[string][]taskStart // by service
}

func newOrdinaryLab(t *testing.T) *ordinaryLab {
	o := &ordinaryLab{stacks: stacks{cluster: managerWithWorkers(t, 2)}.with(t), version: "1"}
	table := ordinaryOutcomes(t)
	for _, client := range ordinaryClients {
		for _, sh := range ordinaryShapes {
			if table[sh.row] == nil || len(table) != len(ordinaryShapes) {
				t.Fatalf("the table has other rows than the test, which has %q: %v", sh.row, table)
			}
			o.services = append(o.services, &ordinaryService{sh, client.stack, 8000 + len(o.services), table[sh.row]})
		}
	}
	for _, node := range threeNodes {
		o.mountDisk(node)
	}
	for _, client := range ordinaryClients {
		enter := fmt.Sprintf("mkdir %s/%s; cd %[1]s/%[2]s; ", diskRoot, client.stack)
		const checkout = "mkdir conf logs uploads media; touch media/.gitkeep; "
		o.sh("n1", enter+checkout)
		o.sh(spareNode, enter+checkout)
		o.sh(homeNode, enter+checkout+"echo "+orders+" | tee uploads/photo media/photo")
	}
	o.editSettings("original")
	o.startContainerd(homeNode, spareNode)
	for _, archive := range ordinaryImages(t) {
		o.must(homeNode, "image", "load", "-i", archive)
		o.must(spareNode, "image", "load", "-i", archive)
	}
	o.awaitContainerd(homeNode, spareNode)
	o.recordStarts()
	return o
}

// ordinaryOutcomes returns the cells of the manual's table, by row and column.
func ordinaryOutcomes(t *testing.T) map[string]map[string]string {
	page, err := os.ReadFile("../docs/reference/volume-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Ordinary stacks\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var columns []string
	table := map[string]map[string]string{}
	for line := range strings.Lines(section) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case !strings.HasPrefix(line, "| "):
		case columns == nil:
			columns = cells
		default:
			table[cells[0]] = map[string]string{}
			for i, cell := range cells {
				table[cells[0]][columns[i]] = cell
			}
		}
	}
	return table
}

// ordinaryImages returns the archives of versions 1 and 2 of all images.
func ordinaryImages(t *testing.T) (archives []string) {
	const (
		report = `until wget -qO- "http://$WITNESS/$SERVICE/$NODE/$VERSION"; do sleep 1; done; `
		web    = report + `[ ! -d /var/log/nginx ] || hostname >>/var/log/nginx/error.log; exec httpd -f -h /`
		redis  = report + "exec " + redisProgram + ` --dir /data --protected-mode no "$@"`
	)
	busybox, redisFiles := busyboxLayer(t), imagetest.HostFiles(t, redisProgram)
	scripts := []labimage.File{
		{Name: "cgi-bin/get", Mode: 0o755, Data: []byte("#!/bin/sh\necho; echo served; cat $FILE\n")},
		{Name: "cgi-bin/put", Mode: 0o755, Data: []byte("#!/bin/sh\necho " + orders + " >$FILE; echo; echo served\n")},
	}
	volumes := map[string][]string{"web": nil, "site": {"/www"}, "java": {"/tmp"}, "db": {"/var/lib/db"}, "redis": {"/data"}}
	for name, paths := range volumes {
		for _, version := range []string{"1", "2"} {
			start, signal, files := web, "SIGKILL", scripts
			switch name {
			case "redis":
				start, signal, files = redis, "SIGTERM", redisFiles
			case "site":
				page := labimage.File{Name: "www/index.html", Mode: 0o644, Data: []byte("page" + version)}
				files = append(slices.Clone(scripts), page)
			}
			config := map[string]any{
				"Env": []string{"PATH=/bin", "VERSION=" + version}, "Entrypoint": []string{"sh", "-c", start, "sh"},
				"StopSignal": signal, "Volumes": setOf(paths...),
			}
			archives = append(archives, imageArchive(t, "localhost/"+name+":"+version, labimage.New(config, busybox, files)))
		}
	}
	return archives
}

// mountDisk gives a node its diskRoot.
func (c cluster) mountDisk(node string) {
	c.t.Helper()
	c.sh(node, fmt.Sprintf("mkdir -p %s %s; mount --bind %[1]s %[2]s", filepath.Join(c.Dir(), node, "srv"), diskRoot))
}

// bootWithDisk ends the power cut of a node that has a diskRoot and containerd.
func (c cluster) bootWithDisk(node string) {
	c.t.Helper()
	c.succeeds(c.PowerOn(c.t.Context(), node))
	c.mountDisk(node)
	c.startContainerd(node)
	c.startDaemon(node)
}

func (c cluster) setAvailability(node, availability string) {
	c.t.Helper()
	c.must("n1", "node", "update", "--availability", availability, node)
}

func startsAddr() string { return lab.Addr(lab.Outside).String() + ":7000" }

// recordStarts serves the address to which the workloads report.
func (o *ordinaryLab) recordStarts() {
	o.starts = map[string][]taskStart{}
	mux := http.NewServeMux()
	mux.HandleFunc("/{service}/{node}/{version}", func(_ http.ResponseWriter, r *http.Request) {
		o.mu.Lock()
		defer o.mu.Unlock()
		name := r.PathValue("service")
		o.starts[name] = append(o.starts[name], taskStart{r.PathValue("node"), r.PathValue("version")})
	})
	server, listener := &http.Server{Handler: mux}, o.listenOn(lab.Outside, startsAddr())
	go server.Serve(listener)
	o.t.Cleanup(func() { server.Close() })
}

func (o *ordinaryLab) startsOf(s *ordinaryService) []taskStart {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.starts[s.name()])
}

func (o *ordinaryLab) editSettings(text string) {
	o.settings = text
	for _, node := range threeNodes {
		o.sh(node, "for conf in "+diskRoot+"/*/conf; do echo "+text+" >$conf/site.conf; done")
	}
}

// deploy deploys both stacks at once. If only is not nil, it selects their services.
func (o *ordinaryLab) deploy(only func(*ordinaryService) bool) {
	o.t.Helper()
	var commands, waits string
	for _, client := range ordinaryClients {
		text := "version: \"3.8\"\nvolumes: {rows: {}}\nservices:\n"
		for _, s := range o.services {
			if s.stack == client.stack && (only == nil || only(s)) {
				text += s.definition(o.version)
			}
		}
		o.file(client.stack+".yml", text)
		commands += fmt.Sprintf("cp %[1]s.yml %[2]s/%[1]s/compose.yml; (cd %[2]s/%[1]s; %[3]s) & %[1]s=$!\n",
			client.stack, diskRoot, client.deploy)
		waits += "wait $" + client.stack + "\n"
	}
	o.run(0, commands+waits)
}

func (s *ordinaryService) definition(version string) string {
	target := 80
	if s.image == "redis" {
		target = 6379
	}
	return fmt.Sprintf(`  %s: {image: "localhost/%s:%s", ports: ["%d:%d"], %s,
    environment: {WITNESS: %q, SERVICE: %s, NODE: "{{.Node.Hostname}}", FILE: %q}, %s}
`, s.key, s.image, version, s.port, target, quickRestarts, startsAddr(), s.name(), s.file, s.more)
}

// askAll sends the request "get" or "put" to all services through n1, and returns their answers by name.
func (o *ordinaryLab) askAll(request string) map[string]string {
	o.t.Helper()
	var text string
	for _, s := range o.services {
		ask := fmt.Sprintf("busybox wget -qO- http://%s:%d/cgi-bin/%s", lab.Addr("n1"), s.port, request)
		if s.image == "redis" {
			command := map[string]string{"get": "GET key", "put": "SET key " + orders}[request]
			ask = fmt.Sprintf(`sh -c "printf 'ECHO served\n%s\nQUIT\n' | busybox nc %s %d"`, command, lab.Addr("n1"), s.port)
		}
		if request == "get" || !s.isGiven {
			text += fmt.Sprintf("echo %s $(timeout 3 %s) &\n", s.name(), ask)
		}
	}
	answers := map[string]string{}
	for line := range strings.Lines(o.sh(lab.Outside, text+"wait")) {
		name, answer, _ := strings.Cut(strings.TrimSpace(line), " ")
		answers[name] = answer
		if request == "put" && !isServed(answer) {
			o.t.Fatalf("%s has not taken its data: %q", name, answer)
		}
	}
	o.isFilled = o.isFilled || request == "put"
	return answers
}

func isServed(answer string) bool {
	return strings.Contains(answer, "served") && !strings.Contains(answer, "LOADING")
}

// awaitAll waits until all services pass a check. The test fails at once if one has started without its data.
func (o *ordinaryLab) awaitAll(what string, check func(s *ordinaryService, answer string) error) {
	o.t.Helper()
	defer func() {
		if o.t.Failed() {
			o.t.Log(o.run(anyStatus, "swarmnet service ps --no-trunc $(swarmnet service ls -q); swarmnet service holds"))
		}
	}()
	took := labtest.Eventually(o.t, what, func() (all error) {
		answers := o.askAll("get")
		for _, s := range o.services {
			answer, starts := answers[s.name()], o.startsOf(s)
			hasLeft := slices.ContainsFunc(starts, func(start taskStart) bool { return start.node != homeNode })
			isEmpty := o.isFilled && isServed(answer) && !strings.Contains(answer, orders)
			if s.hasData() && (hasLeft || isEmpty) {
				o.t.Fatalf("%s: %s has started without its data: it answers %q after the starts %v", what, s.name(), answer, starts)
			}
			if err := check(s, answer); err != nil {
				all = errors.Join(all, fmt.Errorf("%s: %w", s.name(), err))
			}
		}
		return all
	})
	o.t.Logf("%s: %v", what, took)
}

// servesFrom returns an error unless the latest task of a service serves the current files. node may be "" for any.
func (o *ordinaryLab) servesFrom(s *ordinaryService, node, answer string) error {
	starts := o.startsOf(s)
	if starts == nil {
		return errors.New("it has not started")
	}
	last := starts[len(starts)-1]
	files := map[string]string{"site": "page" + o.version, "proxy": o.settings}[s.key]
	switch {
	case last.version != o.version || (node != "" && last.node != node):
		return fmt.Errorf("version %s has started on %s", last.version, last.node)
	case !isServed(answer) || !strings.Contains(answer, files):
		return fmt.Errorf("it answers %q", answer)
	}
	return nil
}

func (o *ordinaryLab) awaitAtHome() {
	o.t.Helper()
	o.awaitAll("all services on "+homeNode, func(s *ordinaryService, answer string) error {
		return o.servesFrom(s, homeNode, answer)
	})
}

// gatherAtHome brings back the services that have left, so that the next fault hits all.
func (o *ordinaryLab) gatherAtHome() {
	o.t.Helper()
	o.setAvailability(spareNode, "drain")
	o.awaitAtHome()
	o.setAvailability(spareNode, "active")
}

// column causes an event, and waits for the outcomes that the table has in its column.
func (o *ordinaryLab) column(name string, event func()) {
	o.t.Helper()
	before := map[string]int{}
	for _, s := range o.services {
		before[s.name()] = len(o.startsOf(s))
	}
	event()
	o.awaitAll(name, func(s *ordinaryService, answer string) error {
		outcome, hasStarted := s.outcomes[name], len(o.startsOf(s)) > before[s.name()]
		node, isKnown := map[string]string{restartsAnywhere: "", keepsItsData: homeNode, movesToSpare: spareNode}[outcome]
		switch {
		case outcome == waitsForHome && (hasStarted || isServed(answer)):
			return errors.New("it does not wait")
		case outcome == waitsForHome:
			return nil
		case !isKnown:
			o.t.Fatalf("the table has the unknown outcome %q for %s", outcome, name)
		case !hasStarted:
			return errors.New("no new task has started")
		case outcome == keepsItsData && !strings.Contains(answer, orders):
			return fmt.Errorf("it answers %q", answer)
		}
		return o.servesFrom(s, node, answer)
	})
}
