package main

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// sh runs a bash script in dir, and returns its output. Every command must succeed.
func sh(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	var trace strings.Builder
	cmd := exec.Command("bash", append([]string{"-euxo", "pipefail", "-c", script, "test"}, args...)...)
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &trace, append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, &trace, out)
	}
	return string(out)
}

func need(t *testing.T, programs ...string) {
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%v; .ci/run installs it", err)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// repository returns a new git repository with the files of the working tree, tagged v0.9.0-rc.1.
func repository(t *testing.T) string {
	if testing.Short() {
		t.Skip("long: make test-deploy SUITE=full runs it")
	}
	dir := t.TempDir()
	sh(t, "../..", `git ls-files -zco --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$1"
		cd "$1"; export GIT_CONFIG_GLOBAL=/dev/null
		git init -q; git add .; git -c user.name=test -c user.email=test commit -qm test; git tag v0.9.0-rc.1`, dir)
	return dir
}

func TestRelease(t *testing.T) {
	t.Parallel()
	need(t, "dpkg-deb", "rpm")
	first := repository(t)
	sh(t, first, `make release
		umask 077; git clone -q . "$1/other place"
		TZ=JST-9 SWARMNET_HOST=unix:///other make -C "$1/other place" release
		diff -r dist "$1/other place/dist"
		cd dist; test $(sha256sum -c SHA256SUMS | wc -l) = 13
		tar -tf *_windows_amd64.tar.gz | grep /swarmnet.exe`, t.TempDir())

	for arch, want := range map[string]struct {
		machine elf.Machine
		rpm     string
	}{"amd64": {elf.EM_X86_64, "x86_64"}, "arm64": {elf.EM_AARCH64, "aarch64"}} {
		dir, name := t.TempDir(), filepath.Join(first, "dist", "swarmnet_0.9.0~rc.1_"+arch)
		sh(t, dir, `test "$(dpkg-deb -W --showformat '${Version} ${Architecture}' "$1.deb")" = "0.9.0~rc.1 $2"
			query() { rpm --dbpath "$PWD/db" -qp --qf "$2" "$1.rpm"; }
			test "$(query "$1" '%{VERSION} %{ARCH}')" = "0.9.0~rc.1 $3"
			dpkg-deb -f "$1.deb" Recommends | grep -w containerd
			query "$1" '[%{RECOMMENDNAME}\n]' | grep -x containerd
			grep '"pkg:golang/go.etcd.io/raft/v3@v' "$1.cdx.json"
			# All have the same program.
			tar -xf "$1.tar.gz" --strip-components 1
			query "$1" '[%{FILEDIGESTS} %{BASENAMES}\n]' | grep "$(sha256sum swarmnet | tr -s ' ')"
			dpkg-deb -x "$1.deb" deb; cmp swarmnet deb/usr/bin/swarmnet
			for link in lib/cni/swarmnet-cni libexec/netavark/swarmnet-netavark; do
				[ "$(readlink deb/usr/$link)" = /usr/bin/swarmnet ]
			done
			tar -xOf "$1.image.tar" --wildcards '*.tar.gz' | tar -xz; cmp swarmnet usr/bin/swarmnet`, name, arch, want.rpm)
		f, err := elf.Open(filepath.Join(dir, program))
		check(t, err)
		if f.Machine != want.machine || f.Section(".interp") != nil {
			t.Errorf("the program for %s is for %v, or needs libraries", arch, f.Machine)
		}
		f.Close()
		image, err := tarball.ImageFromPath(name+".image.tar", nil)
		check(t, err)
		check(t, validate.Image(image))
		if arch == runtime.GOARCH {
			sh(t, dir, "deb/usr/bin/swarmnet lab --name packages-$$ demo")
			sh(t, dir, runImage, name+".image.tar")
		}
	}
}

// runImage runs the daemon with the files of an image alone, on the network of a lab's host, as the DaemonSet does. It
// joins the lab's cluster and runs a task.
const runImage = `mkdir -p root/{proc,dev,old}; tar -xOf "$1" --wildcards '*.tar.gz' | tar -xz -C root
	touch root/etc/{hosts,hostname,resolv.conf}
	lab() { ./swarmnet lab --name packages-$$ "$@"; }
	pod() { ./swarmnet --host "unix://$PWD/root/run/swarmnet/swarmnet.sock" "$@"; }
	trap 'lab down; wait' EXIT
	lab up
	lab exec outside -- unshare --mount --pid --fork sh -ec 'PATH=$PATH:/usr/sbin:/sbin; mount --bind root root; cd root
		mount -t proc proc proc; mount --rbind /dev dev; pivot_root . old
		exec /usr/bin/swarmnet daemon --hostname pod --trusted-underlay' &
	until pod cluster info; do kill -0 $!; sleep 0.1; done
	test $(pod version --format '{{.Daemon.Version}}') = v0.9.0-rc.1
	pod cluster join --token $(lab exec n1 -- swarmnet cluster join-token -q worker) 192.0.2.1
	lab exec n1 -- swarmnet service create --constraint node.hostname==pod --name web -p 8080:80 -- swarmnet whoami
	lab exec n2 -- swarmnet probe get http://192.0.2.1:8080 | grep pod`

// `go install` gets the module from a local git URL, and its dependencies from the module cache. The program knows its
// version, and runs the demo.
func TestGoInstall(t *testing.T) {
	t.Parallel()
	sh(t, t.TempDir(), `(cd "$1"; go mod download)
		export GOPROXY=file://$(go env GOMODCACHE)/cache/download GONOPROXY=github.com/swarmnet GOSUMDB=off
		export GOMODCACHE=$PWD/modules GOBIN=$PWD GIT_ALLOW_PROTOCOL=file GIT_CONFIG_GLOBAL=$PWD/gitconfig
		git config --global "url.file://$1.insteadOf" https://github.com/swarmnet/swarmnet
		go install -modcacherw github.com/swarmnet/swarmnet/cmd/swarmnet@v0.9.0-rc.1

		lab() { ./swarmnet lab --name packages-$$ "$@"; }
		trap 'lab down' EXIT
		lab demo --keep
		test $(lab exec n1 -- swarmnet version --format '{{.Daemon.Version}}') = v0.9.0-rc.1`, repository(t))
}
