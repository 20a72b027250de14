package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

const pythonPackages = "/usr/lib/python3/dist-packages/"

// gunicornImage returns the archive of the application of testdata/threetier, on this machine's Python.
func gunicornImage(t *testing.T) string {
	if _, err := os.Stat(pythonPackages + "redis"); err != nil {
		needContainers(t, pythonPackages+"redis")
	}
	python, err := filepath.EvalSymlinks("/usr/bin/python3")
	if err != nil {
		t.Fatal(err)
	}
	app, err := os.ReadFile("testdata/threetier/app.py")
	if err != nil {
		t.Fatal(err)
	}
	paths := []string{"/usr/bin/python3", "/usr/bin/gunicorn", "/usr/lib/" + filepath.Base(python)}
	patterns := []string{"/usr/lib/*/libssl.so.*", "/usr/lib/*/libcrypto.so.*", "/usr/lib/*/libgcc_s.so.*"}
	for name := range strings.FieldsSeq("gunicorn* pkg_resources redis async_timeout deprecated packaging wrapt") {
		patterns = append(patterns, pythonPackages+name)
	}
	for _, pattern := range patterns {
		found, _ := filepath.Glob(pattern) // the dependencies differ between versions
		paths = append(paths, found...)
	}
	files := []labimage.File{{Name: "app.py", Mode: 0o644, Data: app}}
	for _, f := range imagetest.HostFiles(t, paths...) {
		// The image lacks the times of the sources. Without this flag (PEP 552), each task would compile them again.
		if strings.HasSuffix(f.Name, ".pyc") {
			f.Data[4] = 1
		}
		if !strings.Contains(f.Name, "/config-") { // large, and only for compilers
			files = append(files, f)
		}
	}
	config := map[string]any{"User": "web", "Env": []string{"PATH=/bin:/usr/bin"}, "ExposedPorts": setOf("8000/tcp")}
	return imageArchive(t, "localhost/api:1", labimage.New(config, busyboxLayer(t), files))
}

// siteNodes are the nodes of a lab with sites.
var siteNodes = []string{"n1", "n2"}

// site is a copy of the stack in testdata/threetier. Several of them share a lab.
type site struct {
	stacks
	name     string
	port     int
	server   string      // the address of the HTTP server that only this site uses, on the host outside
	statuses *background // prints the HTTP status of each request
}

// newSites starts a lab, and returns a site for each name. They are not deployed yet.
func newSites(t *testing.T, names ...string) (c cluster, sites []*site) {
	needContainers(t, "/usr/sbin/nginx", "/usr/bin/redis-server", "/usr/bin/gunicorn", "curl", "nft", "flock", "ldd")
	api := gunicornImage(t)
	c = managerWithWorkers(t, 1)
	c.withImage(api, siteNodes...)
	nginx := programImageWith(t, map[string]any{"ExposedPorts": setOf("80/tcp"), "StopSignal": "SIGQUIT"},
		"localhost/nginx:1", "", "/usr/sbin/nginx")
	redis := programImageWith(t, map[string]any{"ExposedPorts": setOf("6379/tcp")},
		"localhost/redis:1", "", "/usr/bin/redis-server")
	for _, n := range siteNodes {
		c.must(n, "image", "load", "-i", nginx)
		c.must(n, "image", "load", "-i", redis)
		c.sh(n, "ip route replace default via 192.0.2.254")
	}
	nameServer := []string{"probe", "nameserver", "--listen", "192.0.2.254:53"}
	for i, name := range names {
		s := &site{stacks: stacks{c, t.TempDir()}, name: name, port: 9000 + i, server: fmt.Sprint("198.51.100.", i+1)}
		s.on(lab.Outside, "ip address add $SERVER/32 dev lo; mkdir $UPLOADS; chown 1000 $UPLOADS")
		nameServer = append(nameServer, name+".example.test="+s.server)
		sites = append(sites, s)
	}
	c.start(lab.Outside, nameServer...)
	c.start(lab.Outside, "whoami")
	return c, sites
}

// eachSite runs a subtest for each site, all at once. It does not use t.Parallel, because they mostly wait.
func eachSite(t *testing.T, sites []*site, test func(int, *site)) {
	var wg sync.WaitGroup
	for i, s := range sites {
		wg.Go(func() {
			t.Run(s.name, func(t *testing.T) {
				s.t = t
				test(i, s)
			})
		})
	}
	wg.Wait()
}

// on runs a script on a host, with the site's variables.
func (s *site) on(host, text string) string {
	s.t.Helper()
	return s.sh(host, fmt.Sprintf("cd %s; export STACK=%s PORT=%d SERVER=%s UPLOADS=$PWD/uploads\n%s",
		s.home, s.name, s.port, s.server, text))
}

// deploy deploys the stack file, with replacements.
func (s *site) deploy(oldNew ...string) {
	s.t.Helper()
	data, err := os.ReadFile("testdata/threetier/stack.yml")
	s.succeeds(err)
	for pair := range slices.Chunk(oldNew, 2) {
		if n := strings.Count(string(data), pair[0]); n != 1 {
			s.t.Fatalf("the stack file has %q %d times", pair[0], n)
		}
	}
	s.file("stack.yml", strings.NewReplacer(oldNew...).Replace(string(data)))
	s.on("n1", "swarmnet stack deploy --resolve-image never -c stack.yml $STACK")
}

// withKey returns the replacement that adds a key to a service.
func withKey(service, line string) []string {
	head := "\n  " + service + ":\n"
	return []string{head, head + "    " + line + "\n"}
}

// startRequests sends two requests a second from outside, until the test ends.
func (s *site) startRequests() {
	s.statuses = s.startCommand(lab.Outside, "sh", "-c", `exec curl -s --noproxy '*' --rate 2/s --max-time 3 \
		-H 'Connection: close' -w '%{stderr}%{http_code}\n' "$0/?[1-99999]" 2>&1 >/dev/null`, port("n1", s.port))
}

// failures waits for the next n requests, and returns how many of them have failed.
func (s *site) failures(n int) int {
	s.t.Helper()
	before := len(whole(s.statuses.text()))
	var next []string
	labtest.Eventually(s.t, "more requests", func() error {
		next = strings.Fields(whole(s.statuses.text())[before:])
		if len(next) < n {
			return fmt.Errorf("statuses: %v", next)
		}
		return nil
	})
	return len(slices.DeleteFunc(next[:n], func(status string) bool { return status == "200" }))
}

// awaitServing waits until requests succeed.
func (s *site) awaitServing() {
	s.t.Helper()
	labtest.Eventually(s.t, s.name+" to serve", func() error {
		if s.failures(3) > 0 {
			return fmt.Errorf("requests fail:\n%s", s.logs())
		}
		return nil
	})
}

func (s *site) logs() string {
	return s.on("n1", "for key in web api; do swarmnet service logs --raw --tail 20 ${STACK}_$key 2>&1; done")
}

// siteFinding is a finding of doctor, with the quoted output of a task.
type siteFinding struct {
	verdict
	Output string
}

func (f siteFinding) String() string {
	return fmt.Sprintf("%s %s %s: %s output: %s fix: %s", f.Object, f.Check, f.Verdict, f.Found, f.Output, f.Cure)
}

// doctorWatch runs doctor again and again for all sites of a lab, because a run for each would load the machine.
type doctorWatch struct{ *background }

func (c cluster) watchDoctor() doctorWatch {
	return doctorWatch{c.startCommand("n1", "sh", "-c",
		"while :; do swarmnet doctor --format json 2>/dev/null; echo END; sleep 1; done")}
}

// runs returns the output of each finished run.
func (w doctorWatch) runs() []string {
	all := strings.Split(w.text(), "END\n")
	return all[:len(all)-1]
}

// next waits until another run ends, and returns its findings about a site.
func (w doctorWatch) next(s *site) []siteFinding {
	s.t.Helper()
	before := len(w.runs())
	labtest.Eventually(s.t, "another run of doctor", func() error {
		if len(w.runs()) == before {
			return fmt.Errorf("%d have ended", before)
		}
		return nil
	})
	return s.findings(w.runs()[before])
}

// nextComplete is next for a run that has examined all tasks of the site. An overloaded node runs out of time for that.
func (w doctorWatch) nextComplete(s *site) (found []siteFinding) {
	s.t.Helper()
	missesTasks := func(f siteFinding) bool { return f.Check == "tasks" && strings.Contains(f.Found, "not examined") }
	labtest.Within(s.t, 3*time.Minute, "doctor to examine all tasks", func() error {
		found = w.next(s)
		if slices.ContainsFunc(found, missesTasks) {
			return fmt.Errorf("it has found %v", found)
		}
		return nil
	})
	return found
}

// quotes returns the errors that doctor quotes from a service's log if it is asked about that service.
func (s *site) quotes(key string) []siteFinding {
	found := s.findings(s.on("n1", "swarmnet doctor --format json ${STACK}_"+key+" 2>/dev/null || true"))
	return slices.DeleteFunc(found, func(f siteFinding) bool { return f.Check != "output" })
}

// nextOrAsked is next. If that finds nothing, the user asks about the services whose requests fail.
func (w doctorWatch) nextOrAsked(s *site) []siteFinding {
	s.t.Helper()
	for range 3 {
		if found := w.next(s); found != nil {
			return found
		}
	}
	return append(s.quotes("web"), s.quotes("api")...)
}

// findings returns the faults and notes about the site in doctor's output. Their objects are the keys of the services.
func (s *site) findings(output string) (found []siteFinding) {
	s.t.Helper()
	if output == "" {
		s.t.Fatal("doctor has printed nothing")
	}
	for _, f := range lines[siteFinding](s.t, output) {
		key, ok := strings.CutPrefix(f.Object, s.name+"_")
		// The note spread is right after a drain, and says nothing about requests.
		if ok && f.Kind == "service" && f.Verdict != "ok" && f.Check != "spread" {
			f.Object = key
			found = append(found, f)
		}
	}
	return found
}

// history returns the latest finding of each service, check and verdict that any run has had for a site.
func (w doctorWatch) history(s *site) (all []siteFinding) {
	for _, run := range w.runs() {
		found := s.findings(run)
		for _, f := range found {
			all = slices.DeleteFunc(all, func(old siteFinding) bool {
				return old.Object == f.Object && old.Check == f.Check && old.Verdict == f.Verdict
			})
		}
		all = append(all, found...)
	}
	return all
}

// blamesOnly logs all findings about a site. Only the given services may have had the verdict wrong.
func (w doctorWatch) blamesOnly(s *site, keys ...string) {
	for _, f := range w.history(s) {
		s.t.Log(f)
		if f.Verdict == "wrong" && !slices.Contains(keys, f.Object) {
			s.t.Errorf("doctor blames %s, want only %v", f.Object, keys)
		}
	}
}
