package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/events"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// twins sends each request to dockerd and to swarmnet, and compares the results.
type twins struct {
	t       *testing.T
	engines [2]engineSocket
	random  *rand.Rand
	sent    []string
	listed  map[string]bool // the allowed differences, and whether they have occurred
	failed  map[string]bool

	mu     sync.Mutex
	events [2]map[string][]string // by the object's type and name
}

// listedDifferences reads a file of testdata/differences. A line has a kind, and a pattern for path.Match.
func listedDifferences(t *testing.T, file string) map[string]bool {
	text, err := os.ReadFile("testdata/differences/" + file)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for line := range strings.SplitSeq(string(text), "\n") {
		if line != "" && !strings.HasPrefix(line, "#") {
			listed[line] = false
		}
	}
	return listed
}

// isListed reports whether a difference is allowed. The caller has locked mu.
func (w *twins) isListed(what string) (found bool) {
	for pattern := range w.listed {
		whole, _ := path.Match(pattern, what)
		if part, _ := path.Match(pattern+".*", what); whole || part {
			w.listed[pattern], found = true, true
		}
	}
	return found
}

func (w *twins) differs(what, theirs, ours string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isListed(what) && !w.failed[what] {
		w.failed[what] = true
		w.t.Errorf("request %d: %s: Docker has %.150q, swarmnet %.150q", len(w.sent), what, theirs, ours)
	}
}

// chosen matches the values that each engine chooses: ids, times and addresses.
var chosen = regexp.MustCompile(`\b[0-9a-z]{25,64}\b|^[0-9a-z]{12}$|^2\d{3}-\d\d-\d\dT.*|` +
	`^(10|172|192\.168)\.[\d.]+|^(\w\w:){5}\w\w$`)

// flatten collects the values of JSON that are not empty, by their paths.
func flatten(out map[string]string, at string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for key, e := range v {
			if fields, ok := e.(map[string]any); ok && strings.HasSuffix(at, "Containers") {
				key = fmt.Sprint(fields["Name"])
			} else if strings.Contains(key, "/") { // an element of a set of ports or paths
				key = strings.ReplaceAll(key, "/", "_")
				out[at+"."+key] = "present"
			}
			flatten(out, strings.TrimPrefix(at+"."+key, "."), e)
		}
	case []any:
		for i, e := range v {
			key := fmt.Sprint(i)
			if at == "Mounts" { // Docker has them in any order
				key = path.Base(fmt.Sprint(fieldsOf(e)["Destination"]))
			}
			flatten(out, at+"."+key, e)
		}
	default:
		if at == "State.Pid" && v != 0.0 || at == "Version.Index" {
			v = "chosen"
		}
		if at == "HostConfig.PidsLimit" && v == -1.0 { // Docker has 0 for no limit
			v = nil
		}
		if v != nil && v != "" && v != 0.0 && v != false {
			out[at] = chosen.ReplaceAllString(fmt.Sprint(v), "chosen")
		}
	}
}

// do sends a request about an object, and then compares the object. verb is a path below it, create or rm.
func (w *twins) do(kind, name, verb, body string) {
	object := "/v1.41/" + kind + "/" + name
	method, target := "POST", object+"/"+verb
	verb, query, _ := strings.Cut(verb, "?")
	switch verb {
	case "create":
		target = "/v1.41/" + kind + "/create?name=" + name
	case "rm":
		method, target = "DELETE", object+"?"+query
	}
	w.sent = append(w.sent, fmt.Sprintln(len(w.sent)+1, method, target, body))
	var statuses [2]int
	var answers [2]string
	for i, e := range w.engines {
		own := strings.ReplaceAll(body, "10.7N", fmt.Sprint("10.7", i)) // both have their subnets on one host
		labtest.Eventually(w.t, "a current version", func() error {     // Swarm changes it when it allocates
			version := ""
			if verb == "update" && kind == "services" {
				_, read := e.send("GET", object, "")
				version = "&version=0" + regexp.MustCompile(`"Index":(\d+)|$`).FindStringSubmatch(read)[1]
			}
			statuses[i], answers[i] = e.send(method, target+version, own)
			if strings.Contains(answers[i], "out of sequence") {
				return errors.New(answers[i])
			}
			return nil
		})
	}
	if statuses[0] != statuses[1] {
		w.differs(fmt.Sprintf("statuses %s %s %d:%d", kind, verb, statuses[0], statuses[1]), answers[0], answers[1])
	}
	w.compare(kind, name)
}

func (w *twins) compare(kind, name string) {
	if kind == "containers" {
		name += "/json"
	}
	var fields [2]map[string]string
	for i, e := range w.engines {
		status, answer := e.send("GET", "/v1.41/"+kind+"/"+name, "")
		fields[i] = map[string]string{"status": fmt.Sprint(status)}
		if status == 200 {
			flatten(fields[i], "", decode[any](w.t, answer))
		}
	}
	if theirs, ours := fields[0]["status"], fields[1]["status"]; theirs != ours {
		w.t.Fatalf("%s/%s has the status %s in Docker, and %s in swarmnet", kind, name, theirs, ours)
	}
	if kind == "containers" && fields[0]["State.Running"] == "" {
		for _, f := range fields { // the comparison of Compose projects covers these
			maps.DeleteFunc(f, func(at, _ string) bool { return strings.HasPrefix(at, "NetworkSettings.") })
		}
	}
	all := maps.Clone(fields[0])
	maps.Copy(all, fields[1])
	for _, at := range slices.Sorted(maps.Keys(all)) {
		if fields[0][at] != fields[1][at] {
			w.differs(kind+" "+at, fields[0][at], fields[1][at])
		}
	}
}

func (w *twins) one(of ...string) string { return of[w.random.IntN(len(of))] }

// some returns a JSON object with a fixed part, and about a third of the optional fields.
func (w *twins) some(fixed string, optional ...string) string {
	for _, field := range optional {
		if w.random.IntN(3) == 0 {
			fixed += "," + field
		}
	}
	return "{" + fixed + "}"
}

func (w *twins) update() string {
	return w.some(`"RestartPolicy":{"Name":"`+w.one("", "no", "unless-stopped", "on-failure")+`"}`,
		`"Memory":`+w.one("67108864", "134217728")+`,"MemorySwap":`+w.one("-1", "134217728", "268435456"),
		`"CpuQuota":`+w.one("-1", "50000"), `"CpuPeriod":`+w.one("50000", "200000"), `"CpuShares":512`,
		`"PidsLimit":`+w.one("0", "50", "99"))
}

// container returns the settings of a new container. Its HostConfig has the given fields, and random ones.
func (w *twins) container(fields ...string) string {
	host := w.some(strings.Join(append(fields, `"Dns":["192.0.2.254"]`), ","), `"NetworkMode":"bridge"`,
		`"Binds":["`+w.one("vol1", "vol2")+`:/v`+w.one("", ":ro")+`"]`,
		`"Mounts":[{"Type":"volume","Source":"vol2","Target":"/m"}]`, `"Tmpfs":{"/t":"size=1m"}`,
		`"CapAdd":["NET_ADMIN"]`, `"CapDrop":["chown"]`, `"ReadonlyRootfs":true`, `"ExtraHosts":["db:192.0.2.9"]`,
		`"RestartPolicy":{"Name":"`+w.one("no", "unless-stopped", "on-failure")+`"}`, `"ShmSize":1048576`,
		`"LogConfig":{"Type":"json-file","Config":{"max-size":"1m"}}`, `"GroupAdd":["7"]`, `"DnsSearch":["a.test"]`,
		`"SecurityOpt":["no-new-privileges:true"]`, `"Ulimits":[{"Name":"nofile","Soft":99,"Hard":99}]`)
	return w.some(`"Image":"`+whoamiImage+`","Cmd":["sleep","1d"],"HostConfig":`+host, `"Env":["A=1","B="]`,
		`"Labels":{"a":"b"}`, `"Hostname":"box"`, `"User":"1000"`, `"WorkingDir":"/tmp"`, `"Tty":true`,
		`"OpenStdin":true`, `"AttachStdout":true`, `"StopSignal":"INT"`, `"StopTimeout":3`, `"Entrypoint":["env"]`,
		`"ExposedPorts":{"81/udp":{}}`, `"Healthcheck":{"Test":["NONE"]}`)
}

// service returns a spec without tasks, because Swarm could not run them on a kernel without IPVS.
func (w *twins) service(name string) string {
	const networks = `"Networks":[{"Target":"back","Aliases":["www"]}]`
	container := w.some(`"Image":"`+w.one("localhost/a", "localhost/a:2")+`"`, `"Env":["A=1"]`, `"Args":["x"]`,
		`"Healthcheck":{"Test":["CMD-SHELL","true"]}`, `"Mounts":[{"Type":"tmpfs","Target":"/t"}]`, `"Init":false`)
	task := []string{`"RestartPolicy":{"Condition":"none"}`, `"Placement":{"Constraints":["node.role == worker"]}`,
		`"Resources":{"Limits":{"MemoryBytes":67108864}}`, `"LogDriver":{"Name":"syslog"}`, `"ForceUpdate":2`}
	fixed := `"Name":"` + name + `","Mode":{"Replicated":{"Replicas":0}}`
	if name == "old" { // Swarm refuses to change networks in this place
		fixed += "," + networks
	} else {
		task = append(task, networks)
	}
	return w.some(fixed+`,"TaskTemplate":`+w.some(`"ContainerSpec":`+container, task...), `"Labels":{"a":"b"}`,
		`"UpdateConfig":{"Parallelism":2}`, `"EndpointSpec":{"Ports":[{"TargetPort":80}]}`)
}

func (w *twins) step() {
	box, volume, network := w.one("box1", "box2"), w.one("vol1", "vol2"), w.one("net1", "net2")
	switch service := w.one("web", "old"); w.random.IntN(16) {
	case 0, 1:
		w.do("containers", box, "create", w.container())
	case 2, 3:
		w.do("containers", box, "start", "")
	case 4, 5:
		w.do("containers", box, w.one("stop?t=0", "restart?t=0", "kill", "rm", "rm?force=1", "rename?name=box2"), "")
	case 6:
		w.do("volumes", volume, w.one("create", "rm"), w.some(`"Name":"`+volume+`"`, `"Labels":{"a":"b"}`))
	case 7, 8:
		subnet := fmt.Sprintf(`"IPAM":{"Config":[{"Subnet":"10.7N.%s.0/24","Gateway":"10.7N.%[1]s.1"}]}`, network[3:])
		w.do("networks", network, w.one("create", "create", "rm"),
			w.some(`"CheckDuplicate":true,"Name":"`+network+`",`+subnet, `"Labels":{"a":"b"}`, `"Internal":true`,
				`"Attachable":true`))
	case 9, 10:
		// For a stopped container, Docker checks nothing until its start.
		if _, state := w.engines[0].send("GET", "/containers/"+box+"/json", ""); !strings.Contains(state, `"Pid":0`) {
			w.visit(network, box)
		}
	case 11:
		w.do("containers", box, "update", w.update())
	case 12:
		if status, _ := w.engines[0].send("GET", "/containers/"+box+"/json", ""); status != 200 {
			return // Docker would send a destroy event for the container that it refuses
		}
		w.do("containers", "heir", "create", w.container(`"VolumesFrom":["`+box+w.one("", ":ro", ":rw")+`"]`))
		w.do("containers", "heir", "rm", "")
	default:
		w.do("services", service, w.one("create", "create", "update?", "update?", "update?", "rm"), w.service(service))
	}
}

// visit connects a container to a network for some requests.
func (w *twins) visit(network, box string) {
	for _, verb := range []string{"connect", w.one("connect", "rm", "disconnect"), "disconnect"} {
		w.do("networks", network, verb, w.some(`"Container":"`+box+`"`, `"EndpointConfig":{"Aliases":["www"]}`))
		w.compare("containers", box)
	}
}

func (w *twins) noteEvent(engine int, m events.Message) {
	// Swarm may still be creating its ingress network.
	if m.Actor.Attributes["name"] == "ingress" || w.isListed(fmt.Sprint("events ", m.Type, " ", m.Action)) {
		return
	}
	attributes, _ := json.Marshal(m.Actor.Attributes)
	object := fmt.Sprint(m.Type, " ", m.Actor.Attributes["name"], " ", chosen.ReplaceAllString(m.Actor.ID, ""))
	w.events[engine][object] = append(w.events[engine][object], fmt.Sprintf("%s %s %s", m.Scope, m.Action, attributes))
}

// sameEvents compares the events of each object. Docker sends stop before or after die, so only their numbers count.
func (w *twins) sameEvents() (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := maps.Clone(w.events[0])
	maps.Copy(all, w.events[1])
	stop := func(e string) bool { return strings.HasPrefix(e, "local stop") }
	for object := range all {
		theirs, ours := slices.Clone(w.events[0][object]), slices.Clone(w.events[1][object])
		if len(theirs) != len(ours) || !slices.Equal(slices.DeleteFunc(theirs, stop), slices.DeleteFunc(ours, stop)) {
			err = errors.Join(err, fmt.Errorf("%s: Docker has\n%s\nand swarmnet\n%s", object,
				strings.Join(w.events[0][object], "\n"), strings.Join(w.events[1][object], "\n")))
		}
	}
	return err
}

func TestContainersAnswerLikeDockerAtRandom(t *testing.T) {
	slowContainers(t)
	c := upWithPeers(t)
	c.initBothClusters()
	s := stacks{c.cluster, t.TempDir()}
	w := &twins{t: t, listed: listedDifferences(t, "requests.txt"), failed: map[string]bool{}}
	defer func() {
		if t.Failed() {
			t.Log("the requests:\n", strings.Join(w.sent, ""))
		}
	}()
	for i, socket := range []string{"../docker.sock", "docker.sock"} {
		w.engines[i], w.events[i] = s.engineSocket(socket), map[string][]string{}
		w.engines[i].onEvents(&w.mu, func(m events.Message) { w.noteEvent(i, m) })
		w.engines[i].gets(201, `POST /networks/create {"Name":"back","Driver":"overlay"}`)
	}
	// The fixed seeds and the requests at the end bring out every listed difference.
	for _, seed := range append([]uint64{0, 1, 2, 3}, seeds.Take(t, 2)...) {
		w.random = rand.New(rand.NewPCG(seed, 0))
		for range 100 {
			w.step()
		}
		w.do("containers", "box1", "rm?force=1", "")
		w.do("containers", "box2", "rm?force=1", "")
	}
	w.do("networks", "net3", "create", `{"Name":"net3","IPAM":{"Config":[{"Subnet":"10.7N.3.0/24"}]}}`)
	w.do("containers", "box1", "create", `{"Image":"`+whoamiImage+`","HostConfig":{"Dns":["192.0.2.254"]}}`)
	w.do("containers", "box1", "start", "")
	w.do("networks", "net3", "disconnect", `{"Container":"box1"}`)
	w.do("networks", "net3", "connect", `{"Container":"box1","EndpointConfig":{"Aliases":["www"]}}`)
	w.do("containers", "box1", "start", "")
	w.do("containers", "box1", "rm?force=1", "")
	labtest.Eventually(t, "the same events", w.sameEvents)
	w.mu.Lock()
	defer w.mu.Unlock()
	for pattern, occurred := range w.listed {
		if !occurred {
			t.Errorf("testdata/differences lists %s, which does not differ", pattern)
		}
	}
	t.Log(len(w.sent), "requests")
}
