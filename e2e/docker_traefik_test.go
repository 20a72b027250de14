package e2e

import (
	"debug/elf"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// askTraefik asks for both pages of the example until the file stop exists, and at least 1,000 times for each.
const askTraefik = `for ((i = 0; ; i++)); do
	if [ -e stop ] && ((i >= 1000)); then break; fi
	for page in shop blog; do busybox wget -qO- http://192.0.2.2:8000/$page/ 2>&1 || echo "$page has failed"; done
	[ -e stop ] || sleep 0.04
done >answers; touch stopped`

// loaderOf returns a layer with the dynamic loader of a program. conda-forge's Traefik needs one, but no library.
func loaderOf(t *testing.T, program string) []labimage.File {
	f, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	files := []labimage.File{{Name: "tmp/", Mode: 0o1777}}
	if section := f.Section(".interp"); section != nil {
		name, _ := section.Data() // without it, the next step fails
		path := strings.Trim(string(name), "\x00")
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, labimage.File{Name: path[1:], Mode: 0o755, Data: data})
	}
	return files
}

// Traefik has its default settings, and reads the tasks every 15 s. So this test mostly waits.
func TestContainersBehindTraefik(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	program, err := exec.LookPath("traefik")
	if err != nil {
		t.Skip("traefik is not in PATH: make e2e SUITE=long-containers installs it if there is micromamba")
	}
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 2)}.with(t)
	image := labimage.New(map[string]any{"Env": []string{"PATH=/bin"}}, busyboxLayer(t))
	s.withImage(imageArchive(t, "docker.io/library/busybox:1.37", image), "n1", "n2", "n3")
	image = labimage.New(map[string]any{"Entrypoint": []string{"/traefik"}}, loaderOf(t, program))
	s.must("n1", "image", "load", "-i", imageArchive(t, "docker.io/library/traefik:v3.7", image))
	s.example("traefik", "shop", "blog")
	// An image with the program would take long to load.
	s.run(0, `echo '  proxy: {pull_policy: never, volumes: ["`+program+`:/traefik:ro"]}' >>quick.yml`)
	s.file("spread.yml", "services: {shop: &one {deploy: {placement: {max_replicas_per_node: 1}}}, blog: *one}")
	s.run(0, deployExample+"-c spread.yml edge", "swarmnet's read-only socket", "stack edge is deployed", "!warning")
	s.hasNoNote("edge")
	s.startsNoTask("edge", deployExample+"-c spread.yml edge")
	// Traefik's order may differ in each round. Six requests have a whole round, wherever they begin.
	const pages = "for p in shop blog; do for i in {1..6}; do busybox wget -qO- http://192.0.2.2:8000/$p/; done; done"
	const first = "blog 1 on n1 blog 1 on n2 blog 1 on n3 shop 1 on n1 shop 1 on n2 shop 1 on n3"
	s.soon(pages+" | sort -u | xargs", first)

	proxy := s.run(0, "swarmnet service ps -q edge_proxy")
	s.succeeds(s.Stop("n1", true))
	s.startDaemon("n1")
	s.soon("swarmnet node ls | grep -ci ready", "3")
	s.soon(pages+" | sort -u | xargs", first)

	s.file("ask.sh", askTraefik)
	s.run(0, "setsid -f bash ask.sh &>/dev/null; until [ -s answers ]; do sleep 0.1; done")
	s.run(0, "RELEASE=2 "+deployExample+"edge", "Updating service edge_", "!Updating service edge_proxy")
	s.soon("swarmnet stack ps edge --format '{{.CurrentState}}' | grep -c Running", "7")
	s.soon("tail -20 answers | cut -d' ' -f1,2 | sort -u | xargs", "blog 2 shop 2")
	s.run(0, "touch stop")
	labtest.Within(t, 3*time.Minute, "the last requests", func() error {
		_, err := os.Stat(s.home + "/stopped")
		return err
	})
	answers := strings.Split(strings.TrimSpace(s.run(0, "cat answers")), "\n")
	good, failed := regexp.MustCompile(`^(shop|blog) [12] on n[123]$`), map[string]int{}
	for _, a := range answers {
		if !good.MatchString(a) {
			failed[a]++
		}
	}
	t.Log(len(answers), "answers")
	if len(failed) > 0 || len(answers) < 2000 {
		t.Errorf("these have failed: %v\n%s", failed, s.run(0, "swarmnet service logs edge_proxy"))
	}
	if now := s.run(0, "swarmnet service ps -q edge_proxy"); now != proxy {
		t.Errorf("the proxy was %s, and is %s", proxy, now)
	}
}
