package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

func TestContainersOfTheGuides(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	pages, err := filepath.Glob("../docs/guides/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		name := strings.TrimSuffix(filepath.Base(page), ".md")
		if name != "compose" {
			t.Run(name, func(t *testing.T) { followGuide(t, name) })
		}
	}
}

// CI has time for one guide. This one covers both a project and a stack.
func TestContainersOfTheComposeGuide(t *testing.T) {
	longContainers(t)
	followGuide(t, "compose")
}

// followGuide follows a guide on a lab of the manager n1 and the workers n2 and n3. It saves the blocks marked
// "file=NAME", types the commands of those marked "console NODE", and compares their output. A warning that the page
// does not show is a failure.
func followGuide(t *testing.T, name string) {
	needContainers(t, "curl", "ldd", nginxProgram)
	t.Parallel()
	page := "../docs/guides/" + name + ".md"
	blocks, _, err := manual.Read(page)
	if err != nil {
		t.Fatal(err)
	}
	r := newGuideReader(t)
	if prepare := guideNeeds[name]; prepare != nil {
		prepare(r)
	}
	r.loadImages(blocks)
	for _, b := range blocks {
		if file := b.File(); file != "" {
			r.save(file, b.Text)
		}
		session, _ := b.Session()
		for _, step := range session.Steps {
			r.causeEvents(step.Command)
			r.types(fmt.Sprintf("%s:%d", page, b.Line), session, step)
		}
	}
	for piece := range r.events {
		t.Errorf("the guide has no command with %q", piece)
	}
	if r.afterwards != nil {
		r.afterwards()
	}
}

// guideNeeds prepares what the text of a guide expects the reader to have.
var guideNeeds = map[string]func(*guideReader){
	"ci":                (*guideReader).setUpPipeline,
	"compose":           (*guideReader).installCompose,
	"databases":         (*guideReader).preferN2,
	"docker-and-podman": (*guideReader).installDocker,
	"high-availability": (*guideReader).buildPatroni,
	"https":             (*guideReader).startAuthority,
	"images":            (*guideReader).saveOwnImage,
	"ports":             (*guideReader).addVPNAndProxy,
	"programs":          (*guideReader).copyRepository,
	"remote":            (*guideReader).copyCertificate,
	"stacks":            (*guideReader).installBuilder,
	"volumes":           (*guideReader).preferN2,
}

// guideReader types the commands of a guide. All nodes share its working directory.
type guideReader struct {
	engineLab
	home       string
	env        string // shell commands that precede each command
	images     map[string]func(*testing.T) labimage.Image
	afterwards func() // checks what the output of the commands cannot show; may be nil
	// events has what the text says has happened, by a piece of the first command after it.
	events map[string]func()
}

func (r *guideReader) causeEvents(command string) {
	for piece, cause := range r.events {
		if strings.Contains(command, piece) {
			delete(r.events, piece)
			cause()
		}
	}
}

func newGuideReader(t *testing.T) *guideReader {
	config := lab.Config{Binary: binary, Managers: 1, Workers: 2}
	config.DaemonArgs = []string{"--dns", lab.Addr(lab.Outside).String()}
	c := cluster{labtest.Up(t, config), t}
	c.startContainerd(three...)
	c.awaitContainerd(three...)
	return &guideReader{engineLab: engineLab{c}, home: t.TempDir(), images: maps.Clone(standIns)}
}

func (r *guideReader) save(name, text string) {
	path := filepath.Join(r.home, name)
	r.succeeds(os.MkdirAll(filepath.Dir(path), 0o755))
	r.succeeds(os.WriteFile(path, []byte(text), 0o644))
}

// loadImages gives each node a stand-in for the public images that the guide's files and sessions name.
func (r *guideReader) loadImages(blocks []manual.Block) {
	for name, build := range r.images {
		namesIt := func(b manual.Block) bool {
			_, isSession := b.Session()
			return (isSession || b.File() != "") && strings.Contains(b.Text, name)
		}
		if !slices.ContainsFunc(blocks, namesIt) {
			continue
		}
		archive := standInArchive(r.t, name, build)
		for _, node := range three {
			r.must(node, "image", "load", "-i", archive)
		}
	}
}

// onlyObserves matches the commands that change nothing. They are repeated until the cluster has caught up.
var onlyObserves = regexp.MustCompile(`\b(curl|wget|suggest|ls|ps|logs|projects|services|tags|trace)\b`)

func (r *guideReader) types(place string, session manual.Session, step manual.Step) {
	// Without a terminal, a reader's curl would print its progress.
	const prelude = `exec 2>&1 </dev/null; curl() { command curl -q --noproxy '*' -sS --max-time 5 $curlFlags "$@"; }`
	text := strings.Join([]string{prelude, "cd " + r.home, r.env, step.Command}, "\n")
	checkWarnings := func(out string) {
		for _, line := range step.HiddenWarnings(out) {
			r.t.Errorf("%s: %s prints a warning that the guide does not show:\n%s", place, step.Command, line)
		}
	}
	if foreground, detached := strings.CutSuffix(text, " &"); detached {
		command := r.startCommand(session.Node, "bash", "-ec", foreground)
		command.prints(r.t, step.Shown)
		checkWarnings(command.text())
		return
	}
	try := func() error {
		result, err := r.Run(r.t.Context(), session.Node, "bash", "-eo", "pipefail", "-c", text)
		if err != nil {
			return err
		}
		failed := result.Code != 0
		if failed != session.Fails || !manual.Shows(step.Shown, result.Stdout) {
			return fmt.Errorf("%s: %s: status %d, output:\n%s\nthe guide shows:\n%s",
				place, step.Command, result.Code, result.Stdout, step.Shown)
		}
		r.t.Logf("$ %s\n%s", step.Command, result.Stdout)
		checkWarnings(result.Stdout)
		return nil
	}
	creates := strings.Contains(step.Command, " create ") // its workload may be a command that observes
	if onlyObserves.MatchString(step.Command) && !creates {
		labtest.Eventually(r.t, "the guide's output", try)
		return
	}
	r.succeeds(try())
}

// preferN2 gives the other nodes two tasks each, so that the scheduler puts the guide's task with a volume on n2, even
// if a replica of another service gets there first.
func (r *guideReader) preferN2() {
	r.sh("n1", "swarmnet service create --name other --replicas 4 --constraint node.hostname!=n2 -- sleep 1d")
}

// addVPNAndProxy connects n3 to the reader's VPN, and provides HAProxy. That must go on serving when a node fails.
func (r *guideReader) addVPNAndProxy() {
	needContainers(r.t, "/usr/sbin/haproxy")
	r.joinVPN("n3")
	r.env += "export PATH=$PATH:/usr/sbin\n"
	r.afterwards = func() {
		r.sh("n1", "ip link set eth0 down")
		const curl = "curl -q --noproxy '*' -sSf --max-time 10 "
		r.awaitOutput(lab.Outside, curl+"'http://127.0.0.1:8404/;csv' | cut -d, -f2,18", "n1,DOWN")
		r.sh(lab.Outside, "for i in 1 2 3 4 5 6; do "+curl+"http://192.0.2.254 || exit; done")
	}
}

// installCompose provides Compose as a program, and as Docker's plugin.
func (r *guideReader) installCompose() {
	bin, _ := filepath.Abs("../.cache/compose/bin")
	if _, err := os.Stat(bin); err != nil {
		r.t.Skip(".ci/provide compose installs Compose if there is micromamba")
	}
	r.sh("n1", "cd "+r.home+"; mkdir -p .docker/cli-plugins; ln -s "+bin+"/docker-compose .docker/cli-plugins/")
	r.env += "unset DOCKER_HOST DOCKER_CONTEXT DOCKER_TLS_VERIFY\n"
	r.env += "export PATH=" + bin + ":$PATH DOCKER_CONFIG=$PWD/.docker\n"
}

// installDocker provides Docker and Compose on n2.
func (r *guideReader) installDocker() {
	r.installCompose()
	r.startDockerWithNginx("n2")
}

// installBuilder provides Docker on n1, where the reader deploys.
func (r *guideReader) installBuilder() {
	r.env += "unset DOCKER_HOST DOCKER_CONTEXT DOCKER_TLS_VERIFY; export DOCKER_CONFIG=$PWD/.docker\n"
	r.startDockerWithNginx("n1")
}

func (r *guideReader) startDockerWithNginx(node string) {
	needContainers(r.t, "dockerd", "docker")
	r.startDocker(node)
	r.do(node, "docker load -i "+standInArchive(r.t, "nginx:alpine", nginxStandIn))
}

// saveOwnImage stands for `docker build` and `docker save`.
func (r *guideReader) saveOwnImage() {
	r.succeeds(os.Symlink(standInArchive(r.t, "shop:1", nginxStandIn), filepath.Join(r.home, "shop.tar")))
}

// buildPatroni provides the example, and stands for `docker build` and `docker save`.
func (r *guideReader) buildPatroni() {
	r.succeeds(os.CopyFS(filepath.Join(r.home, "examples/patroni"), os.DirFS("../examples/patroni")))
	archive := imageArchive(r.t, patroniImage+"1", patroniStandIn(r.t))
	r.succeeds(os.Symlink(archive, filepath.Join(r.home, "patroni.tar")))
}

// copyRepository puts this repository beside the reader's module.
func (r *guideReader) copyRepository() {
	r.succeeds(os.Symlink(repositoryWithModules(r.t), filepath.Join(r.home, "../swarmnet")))
	r.env += "export " + offlineGo + "\n"
}

// copyCertificate makes the host outside the cluster a laptop, with a configuration directory of its own.
func (r *guideReader) copyCertificate() {
	r.must("n1", "cluster", "admin-cert", "-o", filepath.Join(r.home, "admin"))
	r.env += "export XDG_CONFIG_HOME=$PWD/.config\n"
}
