package oracle

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/sirupsen/logrus"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

type generator struct{ *rand.Rand }

func (g generator) pick(all ...string) string { return all[g.IntN(len(all))] }

// some returns up to three of the items, in a random order.
func (g generator) some(all ...string) string {
	g.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return strings.Join(all[:g.IntN(min(3, len(all))+1)], ", ")
}

func (g generator) name() string { return g.pick("A", "B", "C", "OUTER", "EMPTY") }

// text returns a text with variables.
func (g generator) text(depth int) (s string) {
	for range g.IntN(4) {
		switch n := g.IntN(4); {
		case n == 0:
			s += g.pick("$OUTER.", "${EMPTY}", "${"+g.name()+"-}")
		case n == 1 && depth < 2:
			s += "${" + g.name() + g.pick(":-", "-", ":+", "+") + g.text(depth+1) + "}"
		case depth == 0:
			s += g.pick("x", " ", " #c", "\t#", "#", "=", `\n`, `\\`, `\a`, `\q`, `\$ `, "ü", "$$", "}")
		default:
			s += g.pick("y", "-", ":", " ", "$$", "$2", "{a:1}", "{a:{b:2}}")
		}
	}
	return s
}

func (g generator) envFile() (s string) {
	for range g.IntN(5) {
		quote := g.pick("", "", `"`, "'")
		line := g.name() + g.pick("=", "=", " = ", ": ") + quote + g.text(0) + quote + g.pick("", " ", " # why")
		s += g.pick(line, line, "export "+line, "  "+line, "# "+line, g.name(), g.name()+"=\"1\n2\"") + "\n"
	}
	return s
}

func (g generator) service(keys ...string) string {
	pairs := func() string {
		return g.pick(
			"{"+g.some(fmt.Sprintf("A: %q", g.text(0)), `B: ""`, "C: ", `OUTER: ""`, "N: 1")+"}",
			"["+g.some(fmt.Sprintf("%q", g.name()+"="+g.text(0)), "B", "OUTER", "C=")+"]")
	}
	list := func(all ...string) string { return g.pick("", "", "", "!override ") + "[" + g.some(all...) + "]" }
	command := func() string {
		return g.pick("null", "[]", "[a, a]", `"a 'b c' #d"`, `"a '&&' b"`, `'sh -c "a | $$B"'`, `'a\ b ""'`)
	}
	for _, key := range []string{
		"environment: " + pairs(), "labels: " + pairs(), "command: " + command(), "entrypoint: " + command(),
		"env_file: " + list("one.env", "two.env", "{path: none.env, required: false}"), "label_file: [labels]",
		"ports: " + list(`"80:80"`, `"53:53/udp"`, `"53:53"`, "81", `"90-91:90-91"`, "{target: 80, published: 80}"),
		"volumes: " + list(g.pick("./d:/z", `"./e:/z:ro"`, "{type: tmpfs, target: /z}"), "vol:/a", "/srv:/m", "/n"),
		"secrets: " + list("s", "{source: "+g.pick("s", "t")+", target: /x}"),
		"dns: " + list("192.0.2.1", "192.0.2.2"), "cap_add: " + list("CHOWN", "NET_RAW"), "tmpfs: " + list("/t", "/u"),
		"networks: {" + g.some("default: ", "n: {aliases: ["+g.some("p", "q")+"]}") + "}",
		"restart: " + g.pick(`"no"`, "always", "on-failure"), "user: " + g.pick("u", "w", "!reset null"),
		"healthcheck: {" + g.some("test: "+g.pick("a b", "[CMD, c]"), "retries: 2", "interval: 1m") + "}",
		"depends_on: " + g.pick("[c]", "{c: {condition: service_completed_successfully}}"),
		"ulimits: {nofile: " + g.pick("5", "{soft: 1, hard: 2}") + "}",
		"logging: {driver: " + g.pick("local", "json-file") + ", options: {" + g.some("max-size: 1m") + "}}",
		"deploy: {placement: {constraints: [" + g.some("node.labels.a==1", "node.labels.b==1") + "]}}",
	} {
		if g.IntN(3) == 0 {
			keys = append(keys, key)
		}
	}
	return "{" + strings.Join(keys, ",\n    ") + "}"
}

func (g generator) project() map[string]string {
	const fromFile = "extends: {file: sub/base.yml, service: base}"
	const declared = "\n  c: {image: x}\nvolumes: {vol: }\nsecrets: {s: {external: true}, t: {external: true}}"
	const inLabels = "OUTER=l\nEMPTY=\n" // their files do not see the environment
	network := func() string { return "\nnetworks: {n: {" + g.some("internal: true", "labels: [a=1]") + "}}\n" }
	// The base has targets of its own, because compose-go drops an item that restores one from two extends earlier.
	base := strings.NewReplacer("/x", "/bx", "/z", "/bz").Replace(g.service("image: x"))
	return map[string]string{
		".env": g.envFile(), "one.env": g.envFile(), "two.env": g.envFile(),
		"sub/one.env": g.envFile(), "sub/two.env": g.envFile(),
		"labels": inLabels + g.envFile(), "sub/labels": inLabels + g.envFile(),
		"sub/base.yml": "services:\n  base: " + base,
		"stack.yml": "services:\n  a: " + g.service(g.pick("image: x", fromFile)) +
			"\n  b: " + g.service(g.pick("image: x", "extends: a")) + declared + network(),
		"more.yml": "services:\n  a: " + g.service() + network(),
	}
}

func TestGeneratedFilesMeanWhatComposeGoSays(t *testing.T) {
	logrus.SetOutput(io.Discard)
	dir, failures := t.TempDir(), 0
	for _, seed := range seeds.Take(t, 500) {
		if failures >= 3 {
			break
		}
		files, shown := generator{rand.New(rand.NewPCG(seed, 0))}.project(), ""
		for name, text := range files {
			path := filepath.Join(dir, name)
			if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(text), 0o600) != nil {
				t.Fatal("cannot write", path)
			}
			shown += "--- " + name + "\n" + text + "\n"
		}
		if difference, err := compareProject(dir, files); err != nil || difference != "" {
			t.Errorf("seed %d: %v (- theirs, + ours)\n%s\n%s", seed, err, difference, shown)
			failures++
		}
	}
}

func compareProject(dir string, files map[string]string) (difference string, err error) {
	c := composetest.New(dir, files["stack.yml"])
	c.Files = append(c.Files, compose.Source{Name: "more.yml", Data: []byte(files["more.yml"])})
	c.Env["OUTER"], c.Env["EMPTY"] = "o", ""
	c.Options.Compose, c.Options.EnvFiles = true, []string{filepath.Join(dir, ".env")}
	_, ours, err := c.Read()
	if err != nil {
		return "", err
	}
	vars, err := dotenv.GetEnvFromFile(c.Env, c.Options.EnvFiles)
	if err != nil {
		return "", err
	}
	maps.Copy(vars, c.Env)
	c.Env, c.Options.EnvFiles = vars, nil
	return againstComposeGo(c, ours)
}
