package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const (
	fullImages   = 60
	fullRequests = 12 // of one kind, in a round
	lateReplicas = 10
	lateSeconds  = 10
)

const fullMethod = `Each side has 60 different images. For the requests, it also runs a service with a volume from each.
CPU time is that of the process swarmnet daemon or dockerd. Its use at rest is not subtracted.
Starts are measured on a new service with 10 tasks. Its program listens on its image's port at once, or after 10 s.
The release is the program in SWARMNET_OLD, if that is set.`

// fullHost is one side of the part "full".
type fullHost struct {
	*orchestrator
	name                     string
	daemonPID, containerdPID int
	api                      *http.Client
	containers               []string
}

// fullHosts has swarmnet first.
type fullHosts []*fullHost

// compareFullHosts measures the costs that one image and a program that is ready at once do not show.
func compareFullHosts(r rivals) []row {
	hosts := fullHosts{newFullHost("swarmnet", r[0]), newFullHost("Swarm", r[1])}
	if program := os.Getenv("SWARMNET_OLD"); program != "" {
		old := &orchestrator{scripts: r[0].scripts, node: "n3", socket: r[0].socket, daemon: r[0].daemon}
		old.startEngines()
		old.fail(old.StartVersion(old.ctx, old.node, program, "--dns", "192.0.2.254"))
		old.awaitThat("the release answers", func() bool { return old.docker("ps || :") != "" })
		old.initCluster()
		hosts = append(hosts, newFullHost("the release", old))
	}
	hosts.loadImages()
	starts := hosts.compareListeners()
	services := hosts.fill()
	if r[0].err != nil {
		return nil
	}
	rows := slices.Concat(
		hosts.compareRequest("inspect a container", "/containers/{container}/json"),
		hosts.compareRequest("inspect an image", "/images/{image}/json"),
		hosts.compareRequest("list images", "/images/json"),
		hosts.compareRequest("list containers", "/containers/json"),
		hosts.compareRequest("info", "/info"), starts)
	for _, h := range hosts {
		h.removeServices(services...)
	}
	return rows
}

func newFullHost(name string, o *orchestrator) *fullHost {
	h := &fullHost{orchestrator: o, name: name}
	h.daemonPID = o.pidOf(o.daemon)
	h.containerdPID = o.pidOf("^[^ ]*containerd ")
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", fmt.Sprint("/proc/", h.daemonPID, "/root", o.socket))
	}
	h.api = &http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: time.Minute}
	return h
}

// pidOf finds a process of the node by its command line, and returns its PID in the benchmark's namespace.
func (o *orchestrator) pidOf(pattern string) int {
	namespace := o.text(o.node, "readlink /proc/self/ns/pid")
	wanted := regexp.MustCompile(pattern)
	for _, pid := range processes() {
		own, _ := os.Readlink(fmt.Sprint("/proc/", pid, "/ns/pid")) // it may have ended
		args, _ := os.ReadFile(fmt.Sprint("/proc/", pid, "/cmdline"))
		if own == namespace && wanted.Match(bytes.ReplaceAll(args, []byte{0}, []byte(" "))) {
			return pid
		}
	}
	o.fail(fmt.Errorf("%s: no process matches %s", o.node, pattern))
	return 0
}

func fullImage(i int) string { return fmt.Sprintf("localhost:5000/app%d:1", i) }

func (hosts fullHosts) loadImages() {
	busybox, err := labimage.Busybox()
	hosts[0].fail(err)
	config := map[string]any{"ExposedPorts": map[string]any{"80/tcp": struct{}{}}}
	for i := range fullImages {
		own := []labimage.File{{Name: "name", Mode: 0o644, Data: []byte(fullImage(i))}}
		archive := labimage.New(config, busybox, own).Archive(fullImage(i))
		for _, h := range hosts {
			h.request(http.MethodPost, "/images/load", archive)
		}
	}
}

// listener returns a command that listens after some seconds, and then runs `sleep arg`.
func listener(after int, arg string) string {
	return fmt.Sprintf("sh -c 'sleep %d; httpd -p 80 && exec sleep %s'", after, arg)
}

// awaitListeners returns when each side has count listeners, and has had the time to notice them.
func (hosts fullHosts) awaitListeners(count int, arg string) {
	h := hosts[0]
	h.fail(until(h.ctx, 5*time.Minute, "the programs listen", func() (bool, error) {
		h.fail(sleep(h.ctx, afterStart/4)) // counting takes CPU time from the starts
		return sleepers(arg) == count*len(hosts), h.err
	}))
	h.fail(sleep(h.ctx, afterStart))
}

// fill starts a service from each image on all sides, and returns their names.
func (hosts fullHosts) fill() (services []string) {
	arg := fmt.Sprint(6e8 + os.Getpid()) // no other process sleeps for this
	for i := range fullImages {
		name := fmt.Sprint("app", i)
		services = append(services, name)
		for _, h := range hosts {
			h.docker(fmt.Sprint(createService, "--name ", name, " --mount target=/data,source=", name, " ",
				fullImage(i), " ", listener(0, arg)))
		}
	}
	hosts.awaitListeners(fullImages, arg)
	for _, h := range hosts {
		h.awaitThat("all containers are listed", func() bool {
			h.containers = strings.Fields(h.docker("ps -q --no-trunc"))
			return len(h.containers) == fullImages
		})
	}
	hosts[0].fail(sleep(hosts[0].ctx, 10*time.Second)) // for the aftermath of the starts
	return services
}

func (h *fullHost) request(method, path string, body []byte) {
	req, err := http.NewRequestWithContext(h.ctx, method, "http://docker"+path, bytes.NewReader(body))
	h.fail(err)
	if h.err != nil {
		return
	}
	resp, err := h.api.Do(req)
	if err != nil {
		h.fail(err)
		return
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	h.fail(err)
	if resp.StatusCode != http.StatusOK {
		h.fail(fmt.Errorf("%s: %s: %s: %s", h.node, path, resp.Status, answer))
	}
}

// compareRequest measures a request of Docker's API. Each one names another container or image.
func (hosts fullHosts) compareRequest(name, path string) []row {
	alone, both := make([]sample, len(hosts)), make([]sample, len(hosts))
	for round := range cpuRounds {
		for turn := range hosts {
			side := (round + turn) % len(hosts)
			h := hosts[side]
			daemonBefore, containerdBefore := cpuSeconds(h.daemonPID), cpuSeconds(h.containerdPID)
			for n := range fullRequests {
				i := (round*fullRequests + n) % fullImages
				object := strings.NewReplacer("{container}", h.containers[i], "{image}", fullImage(i))
				h.request(http.MethodGet, object.Replace(path), nil)
			}
			daemon := cpuSeconds(h.daemonPID) - daemonBefore
			containerd := cpuSeconds(h.containerdPID) - containerdBefore
			alone[side] = append(alone[side], 1000*daemon/fullRequests)
			both[side] = append(both[side], 1000*(daemon+containerd)/fullRequests)
		}
	}
	return append(hosts.rows(name, "ms", alone), hosts.rows("the same with containerd", "ms", both)...)
}

// compareListeners measures the start of a program that listens late, and of one that listens at once.
func (hosts fullHosts) compareListeners() []row {
	quick, late := make([]sample, len(hosts)), make([]sample, len(hosts))
	for range containerRounds {
		hosts.measureStarts(0, quick)
		hosts.measureStarts(lateSeconds, late)
	}
	var factors []sample
	for side := range hosts {
		factors = append(factors, ratios(late[side], quick[side]))
	}
	return slices.Concat(hosts.rows("a quick start", "ms", quick), hosts.rows("a start that listens late", "ms", late),
		hosts.rows("a late start against a quick one", "×", factors))
}

// measureStarts adds the CPU time of a start to each side's sample. The sides run together, since they mostly wait.
func (hosts fullHosts) measureStarts(listenAfter int, millis []sample) {
	arg := fmt.Sprint(7e8 + os.Getpid())
	var before []float64
	for _, h := range hosts {
		before = append(before, cpuSeconds(h.daemonPID))
		h.docker(fmt.Sprint(createService, "--name listener --replicas ", lateReplicas, " ", fullImage(0), " ",
			listener(listenAfter, arg)))
	}
	hosts.awaitListeners(lateReplicas, arg)
	for side, h := range hosts {
		millis[side] = append(millis[side], 1000*(cpuSeconds(h.daemonPID)-before[side])/lateReplicas)
	}
	for _, h := range hosts {
		h.removeServices("listener")
	}
	hosts[0].fail(sleep(hosts[0].ctx, 3*afterStart)) // for the aftermath of the removal
}

// rows returns swarmnet's figure, and that of each other side with their ratio.
func (hosts fullHosts) rows(name, unit string, sides []sample) []row {
	rows := []row{{name, unit, sides[0]}}
	for side := 1; side < len(hosts); side++ {
		rows = append(rows, row{"  " + hosts[side].name, unit, sides[side]},
			row{"  against " + hosts[side].name, "×", ratios(sides[0], sides[side])})
	}
	return rows
}
