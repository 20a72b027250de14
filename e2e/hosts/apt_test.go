package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/distro"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// These packages have the relations of the real ones.
var (
	debiansPackages = []string{"runc", "containerd\nDepends: runc", "docker.io\nDepends: containerd, runc"}
	dockersPackages = []string{
		"containerd.io\nProvides: containerd, runc\nConflicts: containerd, runc\nReplaces: containerd, runc",
		"docker-ce\nDepends: containerd.io\nConflicts: docker.io",
	}
)

// aptHost is a directory with the package lists of an imaginary host. apt only prints its plans there.
type aptHost struct {
	t   *testing.T
	dir string
}

func newAptHost(t *testing.T, installed []string) aptHost {
	h := aptHost{t, t.TempDir()}
	list := func(packages []string, fields string) (text string) {
		for _, p := range packages {
			const required = "\nVersion: 1\nArchitecture: all\nMaintainer: -\nDescription: -\n"
			text += "Package: " + p + required + fields + "\n\n"
		}
		return text
	}
	for name, text := range map[string]string{
		"Packages":             list(debiansPackages, "Filename: none.deb\nSize: 1"),
		"var/lib/dpkg/status":  list(installed, "Status: install ok installed"),
		"etc/apt/sources.list": "deb [trusted=yes] file:" + h.dir + " ./\n",
		"apt.conf":             fmt.Sprintf(`Dir %q; APT::Get::Simulate "true"; APT::Sandbox::User "root";`, h.dir),
	} {
		path := filepath.Join(h.dir, name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.WriteFile(path, []byte(text), 0o644))
	}
	h.plan(`mkdir -p var/lib/apt/lists var/cache/apt/archives/partial; apt-get update
		ln -s "` + prepared(t, "packages/new") + `" dist; ln -s dist/*.deb .`)
	return h
}

// plan returns the output of a script that calls apt.
func (h aptHost) plan(script string) string {
	h.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = h.dir
	cmd.Env = append(os.Environ(), "CI=true", "APT_CONFIG="+h.dir+"/apt.conf", "DPKG_ADMINDIR="+h.dir+"/var/lib/dpkg")
	out, err := output(cmd)
	check(h.t, errorOf(script+": "+out, err))
	return out
}

// aptAdvice returns the commands with which the manual and the program's messages install swarmnet or an engine.
func aptAdvice(t *testing.T) map[string]bool {
	files, err := manual.Pages("../..")
	check(t, err)
	text := distro.Install("containerd") + "\n"
	for _, file := range files {
		page, err := os.ReadFile(file)
		check(t, err)
		text += string(page)
	}
	messages, err := output(exec.Command("git", "grep", "-hw", "apt", "--", ":/*.go", ":/!*_test.go"))
	check(t, errorOf(messages, err))
	const words = `[\w ./*-]*`
	const engine = `(containerd|runc|docker\.io|\.deb)`
	command := regexp.MustCompile(`apt(-get)? (install|satisfy) ` + words + engine + words)
	advice := map[string]bool{}
	for _, found := range command.FindAllString(text+messages, -1) {
		advice[strings.TrimSpace(found)] = true
	}
	return advice
}

func TestNoAdviceRemovesDocker(t *testing.T) {
	if machines != "hosts" {
		t.Skip("make e2e-hosts runs it, with its packages")
	}
	t.Parallel()
	empty, debians, dockers := newAptHost(t, nil), newAptHost(t, debiansPackages), newAptHost(t, dockersPackages)
	if plan := dockers.plan("apt install containerd"); !strings.Contains(plan, "Remv docker-ce ") {
		t.Fatalf("the packages lack the conflict:\n%s", plan)
	}
	advice := aptAdvice(t)
	if len(advice) < 3 {
		t.Errorf("the README, the manual and doctor have a command each, but only these were found: %v", advice)
	}
	for command := range advice {
		if plan := empty.plan(command); !strings.Contains(plan, "Inst containerd ") {
			t.Errorf("%s installs no containerd:\n%s", command, plan)
		}
		if plans := debians.plan(command) + dockers.plan(command); strings.Contains(plans, "Remv ") {
			t.Errorf("%s removes a package:\n%s", command, plans)
		}
	}
	script, err := filepath.Abs("../../.ci/install")
	check(t, err)
	if plan := dockers.plan(fmt.Sprintf("%q containerd docker.io runc", script)); plan != "" {
		t.Errorf(".ci/install does not accept Docker's packages:\n%s", plan)
	}
}
