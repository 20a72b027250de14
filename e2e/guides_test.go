package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/manual"
	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

func TestContainersLongOfTheGuides(t *testing.T) {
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
// "file=NAME", types the commands of those marked "console NODE", and compares their output.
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
			r.succeeds(os.WriteFile(filepath.Join(r.home, file), []byte(b.Text), 0o644))
		}
		session, _ := b.Session()
		for _, step := range session.Steps {
			r.types(fmt.Sprintf("%s:%d", page, b.Line), session, step)
		}
	}
}

// guideNeeds prepares what the text of a guide expects the reader to have.
var guideNeeds = map[string]func(*guideReader){
	"compose":           (*guideReader).installCompose,
	"databases":         (*guideReader).preferN2,
	"docker-and-podman": (*guideReader).installDocker,
	"images":            (*guideReader).saveOwnImage,
	"programs":          (*guideReader).requireModule,
	"remote":            (*guideReader).copyCertificate,
	"volumes":           (*guideReader).preferN2,
}

// guideReader types the commands of a guide. All nodes share its working directory.
type guideReader struct {
	engineLab
	home string
	env  string // shell commands that precede each command
}

func newGuideReader(t *testing.T) *guideReader {
	config := lab.Config{Binary: binary, Managers: 1, Workers: 2}
	config.DaemonArgs = []string{"--dns", lab.Addr(lab.Outside).String()}
	c := cluster{labtest.Up(t, config), t}
	c.startContainerd(three...)
	c.awaitContainerd(three...)
	return &guideReader{engineLab: engineLab{c}, home: t.TempDir()}
}

// loadImages gives each node a stand-in for the public images that the guide's files name.
func (r *guideReader) loadImages(blocks []manual.Block) {
	for name, build := range standIns {
		namesIt := func(b manual.Block) bool { return b.File() != "" && strings.Contains(b.Text, "image: "+name+"\n") }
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
var onlyObserves = regexp.MustCompile(`\b(curl|wget|ls|ps|logs|projects|services|tags|trace)\b`)

func (r *guideReader) types(place string, session manual.Session, step manual.Step) {
	// Without a terminal, a reader's curl would print its progress.
	const prelude = `exec 2>&1 </dev/null; curl() { command curl -q --noproxy '*' -sS --max-time 5 "$@"; }`
	text := strings.Join([]string{prelude, "cd " + r.home, r.env, step.Command}, "\n")
	if foreground, detached := strings.CutSuffix(text, " &"); detached {
		r.startCommand(session.Node, "bash", "-ec", foreground).prints(r.t, step.Shown)
		return
	}
	try := func() error {
		result, err := r.Run(r.t.Context(), session.Node, "bash", "-eo", "pipefail", "-c", text)
		if err != nil {
			return err
		}
		failed := result.Code != 0
		if failed != session.Fails || !hasShownOutput(result.Stdout, step.Shown) {
			return fmt.Errorf("%s: %s: status %d, output:\n%s\nthe guide shows:\n%s",
				place, step.Command, result.Code, result.Stdout, step.Shown)
		}
		r.t.Logf("$ %s\n%s", step.Command, result.Stdout)
		return nil
	}
	if onlyObserves.MatchString(step.Command) {
		labtest.Eventually(r.t, "the guide's output", try)
		return
	}
	r.succeeds(try())
}

// preferN2 gives the other nodes a task, so that the scheduler puts the guide's first task on n2.
func (r *guideReader) preferN2() {
	r.sh("n1", "swarmnet service create --name other --mode global --constraint node.hostname!=n2 -- sleep 1d")
}

// installCompose provides Compose as a program, and as Docker's plugin.
func (r *guideReader) installCompose() {
	bin, _ := filepath.Abs("../.cache/compose/bin")
	if _, err := os.Stat(bin); err != nil {
		r.t.Skip("make compose installs Compose if there is micromamba")
	}
	r.sh("n1", "cd "+r.home+"; mkdir -p .docker/cli-plugins; ln -s "+bin+"/docker-compose .docker/cli-plugins/")
	r.env += "unset DOCKER_HOST DOCKER_CONTEXT DOCKER_TLS_VERIFY\n"
	r.env += "export PATH=" + bin + ":$PATH DOCKER_CONFIG=$PWD/.docker\n"
}

// installDocker starts an engine on n2, and gives it the image of nginx.
func (r *guideReader) installDocker() {
	needContainers(r.t, "dockerd", "docker")
	r.installCompose()
	r.startDocker("n2")
	r.do("n2", "docker load -i "+standInArchive(r.t, "nginx:alpine", nginxStandIn))
}

// saveOwnImage stands for `docker build` and `docker save`.
func (r *guideReader) saveOwnImage() {
	r.succeeds(os.Symlink(standInArchive(r.t, "shop:1", nginxStandIn), filepath.Join(r.home, "shop.tar")))
}

// requireModule has `go run FILE` use this repository as the module, so that it needs no download.
func (r *guideReader) requireModule() {
	repository, err := filepath.Abs("..")
	r.succeeds(err)
	r.env += `go() { GOPROXY=off command go -C ` + repository + ` "$1" "$PWD/$2"; }` + "\n"
}

// copyCertificate makes the host outside the cluster a laptop, with a configuration directory of its own.
func (r *guideReader) copyCertificate() {
	r.must("n1", "cluster", "admin-cert", "-o", filepath.Join(r.home, "admin"))
	r.env += "unset SWARMNET_HOST; export XDG_CONFIG_HOME=$PWD/.config\n"
}
