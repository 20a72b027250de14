package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// TestContainersRandomImages mixes loads, tags, pushes, deploys, rollbacks and prunes with outages of the registry,
// wrong clocks and lost nodes. Its model knows only what the user has typed and read.
func TestContainersRandomImages(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	clocks := buildWithClocks(t)
	t.Parallel()
	for _, seed := range seeds.Take(t, 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newImageWalk(t, seed, clocks)
			steps := []func(){
				w.load, w.load, w.load, w.loadOnWorker, w.tag, w.push, w.push, w.deploy, w.deploy, w.deploy, w.deploy,
				w.run, w.run, w.rollback, w.rollback, w.prune, w.prune, w.switchRegistry, w.stepClock, w.switchNode,
			}
			for range 5 {
				for _, i := range w.rand.Perm(len(steps)) {
					steps[i]()
				}
			}
		})
	}
}

type imageWalk struct {
	cluster
	rand     *rand.Rand
	clocks   *clocks
	registry *registrytest.Registry
	words    map[string]string // what /bin/version prints, by digest

	outage bool
	lost   string
	revive func()

	pushed   string // the registry's digest
	loaded   string // the last load or tag through a manager, until a deploy says that it has ended
	loadedOn string
	pushLast bool // the push came after the load
	// blind means that the registry did not answer at the load, and had an image that no service had.
	blind             bool
	running, previous string
}

const imageWorker = "n4"

func newImageWalk(t *testing.T, seed uint64, clocks *clocks) *imageWalk {
	w := &imageWalk{rand: rand.New(rand.NewPCG(seed, 0)), clocks: clocks, words: map[string]string{}}
	for _, node := range w.alive() {
		if err := clocks.set(node, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.cluster = cluster{labtest.Up(t, lab.Config{Binary: clocks.binary, Managers: 3, Workers: 1}), t}
	w.startContainerd(w.alive()...)
	w.awaitContainerd(w.alive()...)
	w.registry = w.serveRegistry(w.alive()...)
	w.push()
	w.sh("n1", createBuild+apiImage+" --name api 2>&1", w.pushed)
	w.running = w.pushed
	return w
}

func (w *imageWalk) alive() []string {
	return slices.DeleteFunc([]string{"n1", "n2", "n3", imageWorker}, func(n string) bool { return n == w.lost })
}

func (w *imageWalk) anyNode() string { return w.alive()[w.rand.IntN(len(w.alive()))] }

// types runs a script that may fail.
func (w *imageWalk) types(node, text string) (output string, ok bool) {
	r, err := w.runScript(script{node: node, text: "exec 2>&1; " + text, status: anyStatus})
	w.succeeds(err)
	w.t.Logf("%s$ %s\n%s", node, text, r.Stdout)
	return r.Stdout, r.Code == 0
}

// newBuild returns the word and the digest of an image that is like no other.
func (w *imageWalk) newBuild(purpose string) (word, digest string) {
	word = fmt.Sprint("build-", len(w.words))
	digest = new(registrytest.Registry).Push("1", buildOf(w.t, word).Archive(apiImage))
	w.words[digest] = "<" + word + ">"
	w.t.Logf("%s: %s, %s", purpose, word, digest)
	return word, digest
}

func (w *imageWalk) push() {
	word, _ := w.newBuild("push")
	w.pushed = w.registry.Push("1", buildOf(w.t, word).Archive(apiImage))
	w.pushLast = true
}

func (w *imageWalk) load() { w.loadAs(apiImage, "") }

func (w *imageWalk) tag() { w.loadAs("localhost/next:1", "swarmnet tag localhost/next:1 "+apiImage) }

// loadAs loads a new image through a manager, and then runs a command there.
func (w *imageWalk) loadAs(name, then string) {
	w.loadedOn = w.anyNode()
	word, digest := w.newBuild("load " + name + " into " + w.loadedOn)
	text := loadBuild(w.t, name, word) + then
	if w.loadedOn == imageWorker || w.rand.IntN(2) == 0 {
		w.sh("n1", strings.ReplaceAll(text, "swarmnet ", "swarmnet --node "+w.loadedOn+" "))
	} else {
		w.sh(w.loadedOn, text)
	}
	w.blind = w.outage && (w.blind || w.pushLast && w.running != w.pushed)
	w.loaded = digest
	w.pushLast = false
}

func (w *imageWalk) loadOnWorker() {
	if w.lost != imageWorker {
		word, _ := w.newBuild("load on the worker's socket")
		w.sh(imageWorker, loadBuild(w.t, apiImage, word))
	}
}

// meant returns the digest that the user has last given the tag.
func (w *imageWalk) meant() string {
	if w.pushLast {
		return w.pushed
	}
	return w.loaded
}

var printedDigest = regexp.MustCompile(`(?m)^note: image \S+: (sha256:\w+) `)

func (w *imageWalk) deploy() {
	out, ok := w.types("n1", "swarmnet service update --force --image "+apiImage+" api")
	lostLoad := w.loadedOn == w.lost && strings.Contains(out, "load it again")
	failedLookup := w.outage && strings.Contains(out, "leave out --image")
	hasNewLoad := !w.pushLast && !w.blind && w.loaded != w.running
	if !ok && (lostLoad || failedLookup && !hasNewLoad) {
		w.allRun(w.running)
		return
	}
	printed := printedDigest.FindStringSubmatch(out)
	if !ok || printed == nil {
		w.t.Fatal("the deploy has failed, or has named no digest")
	}
	digest := printed[1]
	switch {
	case digest == w.meant():
	case w.outage && digest == w.loaded && strings.Contains(out, "may have a newer version"):
	case w.blind && digest == w.pushed && strings.Contains(out, "the push may be older"):
	default:
		w.t.Fatalf("the deploy has taken %s, want %s", w.words[digest], w.words[w.meant()])
	}
	if digest == w.pushed && !w.outage {
		w.loaded = ""
		w.pushLast = true
		w.blind = false
	}
	w.previous = w.running
	w.allRun(digest)
}

func (w *imageWalk) allRun(digest string) {
	w.t.Helper()
	w.running = digest
	for _, node := range w.alive() {
		w.sh("n1", "swarmnet exec api."+node+" /bin/version", w.words[digest])
	}
}

// run is only checked for loads, because a node keeps a pulled image, as in Docker.
func (w *imageWalk) run() {
	out, ok := w.types("n1", "swarmnet --node "+w.anyNode()+runBuild+apiImage)
	ranLoad := w.loaded != "" && strings.Contains(out, w.words[w.loaded])
	missedPush := !w.outage && (!ok || ranLoad)
	switch {
	case strings.Contains(out, w.words[w.meant()]):
	case !ok && w.loadedOn == w.lost && strings.Contains(out, "load it again"):
	case w.blind && strings.Contains(out, "the push may be older"):
	case !w.pushLast, missedPush:
		w.t.Fatalf("want %s", w.words[w.meant()])
	}
}

func (w *imageWalk) rollback() {
	if w.previous == "" {
		return
	}
	if _, ok := w.types("n1", "swarmnet service rollback api"); !ok {
		w.t.Fatal("the rollback has failed")
	}
	w.allRun(w.previous)
	w.previous = ""
}

func (w *imageWalk) prune() {
	command := "swarmnet image prune -f"
	if w.loaded == "" || w.loaded == w.running { // otherwise the user would ask to remove the load
		command += " --all"
	}
	for _, node := range w.alive() {
		if _, ok := w.types(node, command); !ok {
			w.t.Fatal("the prune has failed")
		}
	}
}

func (w *imageWalk) switchRegistry() {
	w.outage = !w.outage
	var faults registrytest.Faults
	if w.outage {
		faults.Status = http.StatusServiceUnavailable
	}
	w.t.Log("the registry has an outage:", w.outage)
	w.registry.Set(faults)
}

func (w *imageWalk) stepClock() {
	node := w.anyNode()
	wrong := time.Duration(w.rand.IntN(41)-20) * time.Minute
	w.t.Logf("the clock of %s is off by %v", node, wrong)
	w.succeeds(w.clocks.set(node, wrong))
}

// switchNode loses a node, or brings the lost one back.
func (w *imageWalk) switchNode() {
	if w.lost == "" {
		w.lost = w.alive()[1+w.rand.IntN(3)]
		w.t.Log(w.lost, "is lost")
		w.revive = w.suffer(w.lost, daemonKilled)
		w.awaitOutput("n1", "swarmnet node inspect -f {{.Status.State}} "+w.lost, "(?i)^down")
	} else {
		w.t.Log(w.lost, "returns")
		w.revive()
		w.lost = ""
	}
	for _, node := range w.alive() {
		w.awaitOutput("n1", "swarmnet exec api."+node+" /bin/version", w.words[w.running])
	}
}
