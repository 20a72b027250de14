// Package hosts tests what a lab alone cannot show: packages, units, boots. `make e2e-hosts` runs it, on the machines
// that SWARMNET_E2E names. Without that variable, they are the nodes of a lab.
package hosts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// provider has the machines n1, n2 and n3. They begin switched on, without swarmnet. Unless the provider is an
// installer, each has two versions of the packages, in /packages/old and /packages/new.
type provider interface {
	// run runs a script with `sh -e` as root on a machine. It returns the output, and an error if the script fails.
	run(node, script string) (string, error)
	// client runs swarmnet outside the machines, where it reaches them.
	client(ctx context.Context, stdout io.Writer, args ...string) error
	// clientAddr returns the address from which the client reaches a machine's address.
	clientAddr(server string) (string, error)
	addr(node string) string
	// halt shuts a machine down, or cuts its power.
	halt(node string, cut bool) error
	boot(node string) error
}

// installer puts swarmnet on a machine and takes it off.
type installer interface {
	install(node string) error
	upgrade(node string) error
	purge(node string) error
}

var (
	binary   string
	machines = cmp.Or(os.Getenv("SWARMNET_E2E"), "lab")
	three    = []string{"n1", "n2", "n3"}
)

func TestMain(m *testing.M) { os.Exit(labtest.Main(m, &binary)) }

// prepared returns the path of a directory that the Makefile has made.
func prepared(t *testing.T, name string) string {
	dir := os.Getenv("SWARMNET_HOSTS")
	if dir == "" {
		t.Fatal("SWARMNET_HOSTS is not set: run `make e2e-hosts`")
	}
	return filepath.Join(dir, name)
}

// site is the machines of one test.
type site struct {
	provider
	installer
	t *testing.T
}

func newSite(t *testing.T) site {
	if testenv.Quick() {
		t.Skip("long: make e2e-hosts runs it")
	}
	s := site{t: t}
	switch machines {
	case "lab":
		l := newLab(t)
		return site{l, l, t}
	case "hosts":
		s.provider = newNspawn(t, three...)
	case "vagrant":
		s.provider = newVagrant(t)
	case "kind":
		s.provider = newKind(t)
	default:
		t.Fatalf("SWARMNET_E2E=%s: lab, hosts, vagrant or kind is wanted", machines)
	}
	s.installer = debs{s.provider, operations(t)[0].Text}
	for _, node := range three {
		s.awaitBoot(node)
	}
	return s
}

// debs installs by the manual's command.
type debs struct {
	provider
	command string
}

// trustUnderlay follows an installation, because the machines' addresses are outside the private ranges.
const trustUnderlay = `
sed -i 's/^#trusted-underlay:.*/trusted-underlay: true/' /etc/swarmnet/daemon.yaml; systemctl restart swarmnet
`

func (d debs) install(node string) error {
	return errorOf(d.run(node, "cd /packages/old\n"+d.command+trustUnderlay))
}

func (d debs) purge(node string) error { return errorOf(d.run(node, "apt-get -y purge swarmnet")) }
func (d debs) upgrade(node string) error {
	return errorOf(d.run(node, "cd /packages/new\n"+d.command+runsNewVersion))
}

const runsNewVersion = `test "$(swarmnet version --format '{{.Daemon.Version}}')" = v0.0.2`

// errorOf adds the output of a command to its error.
func errorOf(out string, err error) error {
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// output runs a command on this machine.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// onAll calls do for the three machines at once.
func onAll(do func(node string) error) error { return onEach(three, do) }

// onEach calls do for some machines at once.
func onEach(nodes []string, do func(node string) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { errs[i] = do(node) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

const lastOfJournal = "journalctl -n 40 -u 'swarmnet*' | cut -c -300"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s site) must(node, script string) string {
	s.t.Helper()
	out, err := s.run(node, script)
	if err != nil {
		s.t.Fatalf("%s: %s\n%v: %s", node, script, err, out)
	}
	return strings.TrimSpace(out)
}

// await repeats a script until it succeeds.
func (s site) await(node, script string) {
	s.t.Helper()
	labtest.Eventually(s.t, node+": "+script, func() error { return errorOf(s.run(node, script)) })
}

func (s site) awaitBoot(node string) {
	s.t.Helper()
	s.await(node, "systemctl is-system-running | grep -Ex 'running|degraded' || { sleep 0.3; false; }")
}

func (s site) url(node string) string { return "http://" + s.addr(node) + ":8080" }

// answers waits until this number of tasks answers at the published port of each node, and no request fails.
// Each task must see the client's own address.
func (s site) answers(tasks int, nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		client, err := s.clientAddr(s.addr(node))
		check(s.t, err)
		labtest.Eventually(s.t, node+" to answer", func() error {
			var out strings.Builder
			check(s.t, s.client(s.t.Context(), &out, "probe", "ask", "--count", fmt.Sprint(2*tasks),
				"--timeout", labtest.Patience(2*time.Second).String(), s.url(node)))
			var replies []probe.Reply
			check(s.t, json.Unmarshal([]byte(out.String()), &replies))
			by := map[string]int{}
			for _, r := range replies {
				by[r.Answer.Task]++
				if r.Err != "" {
					return fmt.Errorf("%s: %s", r.URL, r.Err)
				}
				if !strings.HasPrefix(r.Answer.Client, client+":") {
					s.t.Fatalf("%s: a task sees the client %s as %s", r.URL, client, r.Answer.Client)
				}
			}
			if len(by) != tasks {
				return fmt.Errorf("%v answer, want %d tasks", by, tasks)
			}
			return nil
		})
	}
}
