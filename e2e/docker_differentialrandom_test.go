package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// In these tables, <a|b> is a choice. Any selection of their rows is valid.
var (
	randomKeys = []string{
		`command: <serve -v|[a, "b c"]|"sh -c 'a && b'">`,
		`entrypoint: </init|[""]>`,
		`restart: <always|on-failure|"on-failure:3"|unless-stopped>`,
		`user: <nobody|"1000:1000">`,
		`hostname: <fixed|"n-{{.Task.Slot}}">`,
		`labels: <[a=1, b]|{a: 1.5, b: ""}>`,
		`env_file: <app.env|[{path: missing.env, required: false}]>`,
		`ports: ["<80|53/udp|90-91>"]`,
		`volumes: ["<data:|/srv:>/data<|:ro|:z>"<|, /anonymous>]`,
		`tmpfs: /tmp<|:size=1m>`,
		`healthcheck: {<test: check|test: [CMD, check], retries: 2|interval: 5s|disable: true>}`,
		`cap_<add|drop>: [<ALL|NET_ADMIN|cap_chown>]`,
		`ulimits: {nofile: <99|{soft: 9, hard: 99}>}`,
		`extra_hosts: <["a:192.0.2.9"]|{a: 192.0.2.9}>`,
		`<mem_limit: 1g|mem_reservation: 16m|shm_size: 64m>`,
		`stop_<signal: SIGINT|grace_period: 1m30s>`,
		`<init|read_only|tty>: <true|false>`,
		`pull_policy: <always|missing|never>`,
		`secrets: [<token|{source: token, target: t, mode: 0400}>]`,
	}
	randomDeployKeys = []string{
		`<update|rollback>_config: {<parallelism: 0|order: start-first|delay: 3s|failure_action: continue>}`,
		`restart_policy: {<condition: none|max_attempts: 2|delay: 1s, window: 1m>}`,
		`resources: {<limits|reservations>: {<cpus: "0.5"|memory: 32M>}}`,
		`placement: {<constraints: [node.role == manager]|max_replicas_per_node: 2>}`,
		`labels: {<traefik.enable: "true"|caddy: example.org|swarmnet.drain-delay: 3s|a: b>}`,
	}
	randomCreateFlags = []string{
		`-e <A=1|A=|A=b=c>`,
		`--env-file app.env`,
		`--<label|container-label> <a|a=1>`,
		`-p <80|53/udp|target=80,mode=host>`,
		`--mount type=<tmpfs|bind,source=/srv>,target=/m`,
		`--secret <token|source=token,target=t>`,
		`--constraint node.role<==|!=>worker`,
		`--cap-<add|drop> <ALL|NET_RAW>`,
		`--allow-from <web|10.1.0.0/16>`,
	}
	randomUpdateFlags = []string{
		`--env-add <A=2|B=>`,
		`--<label|container-label>-add a=2`,
		`--publish-add 443`,
		`--constraint-add node.labels.zone==a`,
		`--force`,
	}
	randomCommonFlags = []string{
		`--restart-<condition none|condition on-failure|delay 2s|max-attempts 3>`,
		`--<update|rollback>-<parallelism 0|order start-first|delay 1s|monitor 9s>`,
		`--<limit|reserve>-<cpu 0.25|memory 32m>`,
		`--health-<cmd check|tcp 80|http 80/ready>`,
		`--stop-<signal HUP|grace-period 1s>`,
		`--<user 1000|workdir /srv|hostname fixed>`,
	}
)

// randomOddFlag gives a flag a value that it may refuse.
const randomOddFlag = `--<limit-memory|limit-cpu|restart-delay|publish-add|stop-signal|env-add|update-parallelism>=` +
	`<|0|-1|1.5|7s|1g|70000|a=b>`

const randomStackEnd = `networks: {shared: {external: true}, back: {external: true}}
volumes: {data: {}}
secrets: {token: {external: true}}
`

// dice makes the choices of generated inputs.
type dice struct{ *rand.Rand }

func newDice(t *testing.T) dice {
	return dice{rand.New(rand.NewPCG(seeds.First(t), 0))}
}

var choiceSyntax = regexp.MustCompile(`<[^>]*>`)

// fill replaces each <a|b> in a text by one of its choices.
func (d dice) fill(text string) string {
	return choiceSyntax.ReplaceAllStringFunc(text, func(choice string) string {
		all := strings.Split(strings.Trim(choice, "<>"), "|")
		return all[d.IntN(len(all))]
	})
}

// some fills about a third of the rows, and puts a separator before each.
func (d dice) some(separator string, rows []string) (text string) {
	for _, row := range rows {
		if d.IntN(3) == 0 {
			text += separator + d.fill(row)
		}
	}
	return text
}

// interpolated returns a text with the variables of testdata/differential/.env, nested up to a depth. Swarm and Compose
// read it alike.
func (d dice) interpolated(depth int) (text string) {
	for range 1 + d.IntN(2) {
		if depth == 0 || d.IntN(2) == 0 {
			text += d.fill("<.text|${EMPTY}|${FULL}>")
		} else {
			text += d.fill("${<FULL|EMPTY|UNSET><:|><-|+>") + d.interpolated(depth-1) + "}"
		}
	}
	return text
}

// addGenerated adds stacks and services. A pool must stay below the 30 addresses that fit into a DNS answer over UDP.
func (in *inputs) addGenerated(d dice) {
	in.names = append(in.names, "pool1", "pool2", "pool1.back")
	for i := range 4 {
		in.addRandomStack(d, fmt.Sprint("stack", i))
	}
	for i := range 10 {
		in.addRandomService(d, fmt.Sprint("service", i))
	}
}

func (in *inputs) addRandomStack(d dice, name string) {
	text := "services:\n"
	for i := range 6 {
		key := fmt.Sprint("key", i, d.fill("<a|b>"))
		container := name + "-" + key
		text += "  " + key + ":\n    image: localhost/x"
		text += "\n    deploy: {replicas: 0" + d.some(", ", randomDeployKeys) + "}"
		text += d.fill("\n    networks: {<shared|back>: {aliases: [<|pool1|pool2>]}}")
		text += d.fill("\n    environment: [<FULL|FULL=own|EMPTY|EMPTY=|UNSET|UNSET=>, " +
			"'VALUE=<|$FULL.|$EMPTY.|$$.|$${FULL}|.{.}>" + d.interpolated(2) + "']")
		text += d.some("\n    ", []string{"container_name: " + container})
		text += d.some("\n    ", randomKeys) + "\n"
		in.names = append(in.names, key, container)
	}
	in.succeeds(os.WriteFile(filepath.Join(in.dir, name+".yml"), []byte(text+randomStackEnd), 0o644))
	in.add(mustSucceed, d.fill("<|FULL=shell >"+detachedDeploy+"<||--compose >-c "+name+".yml "+name))
}

func (in *inputs) addRandomService(d dice, name string) {
	create := "swarmnet service create -d --replicas 0 --name " + name
	create += d.fill(" --network name=<shared|back><|,alias=pool1|,alias=pool2>")
	create += d.some(" ", randomCreateFlags) + d.some(" ", randomCommonFlags)
	container := d.fill("<|--read-only |-e UNSET >--image " + pinnedImage)
	in.add(mustSucceed, create+d.fill(" <-- sleep 1d|"+container+">"))
	update := "swarmnet service update -d " + name
	in.add(eitherOutcome, update+d.some(" ", randomUpdateFlags)+d.some(" ", randomCommonFlags))
	in.add(eitherOutcome, update+" "+d.fill(randomOddFlag))
	in.names = append(in.names, name)
}
