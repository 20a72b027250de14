package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// The hosts of the two engines.
const dockerSide, swarmnetSide = lab.Outside, "n2"

// onSomeHosts is the kind of the listed differences that depend on the kernel and on runc.
const onSomeHosts = "sometimes"

// keyLab runs the files of composeKeysDir on both engines, from one directory.
type keyLab struct {
	projectLab
	listed    *twins
	differing map[string]bool // the fields that have differed, whether they are listed or not
	reported  map[string]bool
	ids       map[string]bool // of the containers of earlier steps
}

func upForKeys(t *testing.T) keyLab {
	needContainers(t, "docker")
	c := keyLab{projectLab: upForProjects(t, lab.Config{})}
	c.differing = map[string]bool{}
	c.reported = map[string]bool{}
	c.ids = map[string]bool{}
	c.listed = &twins{listed: listedDifferences(t, "compose.txt")}
	c.ok(os.CopyFS(c.dir("keys"), os.DirFS(composeKeysDir)))
	c.write("keys", ".env", "N=1")
	c.do(swarmnetSide, "ln -sf /run/swarmnet/docker.sock /run/docker.sock") // as on a host without Docker
	return c
}

// forEngine returns a script whose clients use the same version of the API on both engines.
func (c keyLab) forEngine(side, text string) script {
	const settings = "export DOCKER_API_VERSION=1.47 COMPOSE_PROFILES=chosen COMPOSE_PARALLEL_LIMIT=4\n"
	return c.inEngineDir(side, c.path+settings+"cd "+c.dir("keys")+"\n"+text)
}

func (c keyLab) onEngine(side, text string, pieces ...string) string {
	c.t.Helper()
	s := c.forEngine(side, text)
	s.pieces = pieces
	return c.mustScript(s)
}

// onBoth runs a script on both engines at once, and returns the outputs by their side.
func (c keyLab) onBoth(text string) map[string]string {
	c.t.Helper()
	var theirs lab.Result
	var theirErr error
	var docker sync.WaitGroup
	docker.Go(func() { theirs, theirErr = c.runScript(c.forEngine(dockerSide, text)) })
	ours, err := c.runScript(c.forEngine(swarmnetSide, text))
	docker.Wait()
	if theirErr != nil || err != nil {
		c.t.Errorf("%v\n%v", theirErr, err)
	}
	return map[string]string{dockerSide: theirs.Stdout, swarmnetSide: ours.Stdout}
}

// keyImage returns the archive of localhost/NAME. The image full has every setting, and sick a failing check.
func keyImage(t *testing.T, name string, version int) string {
	facts, err := os.ReadFile(filepath.Join(composeKeysDir, "facts"))
	if err != nil {
		t.Fatal(err)
	}
	config := map[string]any{
		"Env": []string{"PATH=/bin", fmt.Sprint("VERSION=", version)}, "Cmd": []string{"serve"},
		"StopSignal": "SIGKILL",
	}
	switch name {
	case "sick":
		config["Healthcheck"] = map[string]any{"Test": []string{"CMD", "false"}, "Interval": time.Second, "Retries": 1}
	case "full":
		maps.Copy(config, map[string]any{
			"Entrypoint": []string{"env"}, "User": "web:staff", "WorkingDir": "/tmp", "ArgsEscaped": true,
			"Labels": map[string]string{"version": fmt.Sprint(version)}, "OnBuild": []string{"RUN true"},
			"ExposedPorts": map[string]any{"80/tcp": struct{}{}}, "Volumes": map[string]any{"/m/image": struct{}{}},
			"Shell": []string{"/bin/sh", "-ec"},
			"Healthcheck": map[string]any{
				"Test": []string{"CMD-SHELL", "echo well"}, "Interval": time.Hour, "Timeout": time.Minute,
				"StartPeriod": time.Hour, "StartInterval": time.Second, "Retries": version,
			},
		})
	}
	return imageArchive(t, "localhost/"+name+":latest", labimage.New(config, append(busyboxLayer(t),
		labimage.File{Name: "bin/facts", Mode: 0o755, Data: facts},
		labimage.File{Name: "bin/serve", Mode: 0o755, Data: []byte("#!/bin/sh\nexec httpd -f -h /\n")})))
}

// objectFields has the values of objects, by their name and then by their field.
type objectFields map[string]map[string]string

// inspected reads the output of `docker inspect`. Names replace the ids, so that references are compared, too.
func (c keyLab) inspected(text string) objectFields {
	var names []string
	isNew := map[string]bool{}
	for _, o := range decode[[]struct {
		ID, Name string
		RepoTags []string
	}](c.t, text) {
		name := strings.TrimPrefix(o.Name, "/") + strings.Join(o.RepoTags, ",")
		names = append(names, o.ID, name, o.ID[:12], "short id of "+name)
		isNew[name] = !c.ids[o.ID]
		c.ids[o.ID] = true
	}
	all := objectFields{}
	for _, o := range decode[[]map[string]any](c.t, strings.NewReplacer(names...).Replace(text)) {
		// The order of these lists means nothing, and Compose makes most of them from maps.
		host := fieldsOf(o["HostConfig"])
		sets := []any{fieldsOf(o["Config"])["Env"], host["Binds"], host["Mounts"], host["Ulimits"], host["ExtraHosts"]}
		for _, endpoint := range fieldsOf(fieldsOf(o["NetworkSettings"])["Networks"]) {
			sets = append(sets, fieldsOf(endpoint)["Links"])
		}
		for _, v := range sets {
			list, _ := v.([]any)
			slices.SortFunc(list, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		}
		name := fmt.Sprint(o["Id"])
		if strings.HasSuffix(name, "-run") { // its end races with its first check
			health := fieldsOf(fieldsOf(o["State"])["Health"])
			maps.DeleteFunc(health, func(field string, _ any) bool { return field != "Status" })
		}
		all[name] = map[string]string{"new": fmt.Sprint(isNew[name])}
		flatten(all[name], "", o)
	}
	return all
}

// printedFacts reads the outputs of the program facts, each of which follows a line "== NAME".
func printedFacts(text string) objectFields {
	all := objectFields{}
	for _, part := range strings.Split(text, "== ")[1:] {
		name, lines, _ := strings.Cut(part, "\n")
		all[name] = map[string]string{}
		for line := range strings.Lines(lines) {
			field, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if !strings.HasPrefix(value, "02:00:00:00:") { // the fixed Ethernet addresses
				value = chosen.ReplaceAllString(value, "chosen")
			}
			all[name][field] += "=" + value
		}
	}
	return all
}

// variablePart matches the parts of a field that only tell the elements of a list, or the networks, apart.
var variablePart = regexp.MustCompile(`(^Mounts|\.Networks|\.Ports)\.[^.]+|\.\d+\b`)

// compare reports the differences that are not listed. A pattern may begin with a service and a colon.
func (c keyLab) compare(step, kind, text string, read func(string) objectFields) {
	said := c.onBoth(text)
	sameHost := strings.NewReplacer(dockerSide, swarmnetSide)
	theirs, ours := read(sameHost.Replace(said[dockerSide])), read(said[swarmnetSide])
	names := slices.Sorted(maps.Keys(theirs))
	if got := slices.Sorted(maps.Keys(ours)); len(names) == 0 || !slices.Equal(names, got) {
		c.t.Errorf("%s: Docker has %q, and swarmnet %q", step, names, got)
	}
	for _, name := range names {
		if ours[name] == nil {
			continue
		}
		kinds := []string{kind, onSomeHosts}
		if strings.HasPrefix(name, "localhost/") {
			kinds = []string{"images"}
		} else if status := theirs[name]["State.Status"]; status != "" {
			kinds = append(kinds, status)
		}
		service, _, _ := strings.Cut(strings.TrimPrefix(name, "keys-"), "-")
		fields := maps.Clone(theirs[name])
		maps.Copy(fields, ours[name])
		for at := range fields {
			isListed := func(kind string) bool {
				return c.listed.isListed(kind+" "+at) || c.listed.isListed(kind+" "+service+":"+at)
			}
			if theirs[name][at] == ours[name][at] {
				continue
			}
			field := kinds[0] + " " + variablePart.ReplaceAllString(at, "$1.*")
			c.differing[field] = true
			if !slices.ContainsFunc(kinds, isListed) && !c.reported[field] {
				c.reported[field] = true
				c.t.Errorf("%s, %s, %s: Docker has %q, swarmnet %q", step, name, at, theirs[name][at], ours[name][at])
			}
		}
	}
}

// step runs a script on both engines, and compares all of their containers and images.
func (c keyLab) step(name, text string) {
	c.t.Log(name)
	c.onBoth(text)
	c.compare(name, "containers", "docker inspect localhost/bare localhost/full $(docker ps -aq)", c.inspected)
}

func TestContainersOfEachComposeKeyAsOnDocker(t *testing.T) {
	slowContainers(t)
	c := upForKeys(t)
	c.withLaterDocker()
	c.checkImageRules(dockerSide)
	load := func(version int) string {
		return fmt.Sprintf("docker load -i %s; docker load -i %s\n",
			keyImage(t, "bare", version), keyImage(t, "full", version))
	}
	const up = "docker-compose --progress quiet up --wait"
	const look = `for name in $(docker ps --format '{{.Names}}'); do
		echo "== $name"; docker exec $name facts || test $? = 3; done`
	c.step("create", load(1)+"docker-compose --progress quiet create")
	c.step("start", up)
	c.step("no change", up)
	c.write("keys", ".env", "N=2")
	c.step("change", load(2)+up)
	c.step("recreate", up+" --force-recreate")
	c.compare("exec", "processes", look, printedFacts)
	c.step("stop", "docker-compose --progress quiet stop")
	c.compare("run", "processes", `docker start keys-hostname-1
		for name in $(docker-compose config --services); do
			echo "== $name"
			docker-compose run -T --no-deps --name $name-run $name facts 2>$HOME/run.err || echo status $?
		done`, printedFacts)
	c.step("run", "")
	c.onBoth(`docker-compose --progress quiet down -v --remove-orphans; test -z "$(docker ps -aq)"`)
	t.Logf("%d fields differ: %q", len(c.differing), slices.Sorted(maps.Keys(c.differing)))
	for pattern, occurred := range c.listed.listed {
		if !occurred && !strings.HasPrefix(pattern, onSomeHosts) {
			t.Errorf("testdata/differences lists %s, which does not differ", pattern)
		}
	}
}
