package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
)

const certifiedStack = `services:
  web:
    image: localhost/app
    entrypoint: [sh, -c, 'echo $$KEY; echo $$KEY >/data/index.html; exec httpd -f -p 80 -h /data']
    environment: {KEY: "${KEY}"}
    volumes: ["data:/data", "./notes.txt:/notes.txt:ro"]
    secrets: [password]
    stop_signal: SIGKILL
    deploy: {placement: {constraints: [node.hostname==n2]}, update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
volumes: {data: {}}
secrets: {password: {environment: KEY}}
`

// ordinaryPreview has the settings whose commands change more than their own service.
const ordinaryPreview = `version: "3.9"
x-app: &app {image: localhost/app, entrypoint: [sh, -c, 'touch /data/x; exec httpd -f -p 80'], stop_signal: SIGKILL}
services:
  db: {<<: *app, volumes: ["data:/data", "/run/files:/files"], networks: [back]}
  blue: {<<: *app, ports: ["8088:80"], volumes: [/data], cap_add: [CHOWN]}
  green: {<<: *app, networks: [default, back], volumes: ["own:/data"]}
networks: {back: {}}
volumes: {data: {}, own: {name: "{{.Service.Name}}-{{.Task.Slot}}"}}
`

// asPreviews makes swarmnet and docker use the certificate previews.
const asPreviews = `export SWARMNET_HOST=192.0.2.1:4747 SWARMNET_CERT_PATH=previews
	export DOCKER_HOST=tcp://192.0.2.1:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=previews no_proxy=192.0.2.1
`

// deployCertified needs the name of a stack. Its directory is one that only n1 has.
const deployCertified = "swarmnet stack deploy -q --verify 0 --resolve-image never -c stack.yml "

// overreachingFiles has settings of a stack file that a preview may not have, by a piece of their refusal.
var overreachingFiles = map[string]string{
	"--allow secret=prod_password": "secrets: [key]}}\nsecrets: {key: {name: prod_password, external: true",
	"--allow volume=prod_data":     "volumes: ['key:/data']}}\nvolumes: {key: {name: prod_data, external: true",
	"--allow network=prod_default": "networks: [key]}}\nnetworks: {key: {name: prod_default, external: true",
	"--allow bind=/etc":            "volumes: ['/etc:/host:ro']",
	"--allow port=80":              "ports: ['80:80']",
	"--allow port=8080":            "ports: [{target: 80, published: 8080, mode: host}]",
	"--allow label=traefik":        "deploy: {labels: {traefik.enable: 'true'}}",
	"a network of its host":        "networks: [key]}}\nnetworks: {key: {name: host, external: true",
	"capability CAP_SYS_ADMIN":     "cap_add: [SYS_ADMIN]",
	"Docker's socket":              "volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']",
	"type, device or o":            "volumes: ['key:/data']}}\nvolumes: {key: {driver_opts: {type: none, o: bind, device: /}",
	"rtprio":                       "ulimits: {rtprio: 1}",
	"choose its subnets":           "networks: [key]}}\nnetworks: {key: {ipam: {config: [{subnet: 10.99.0.0/24}]}",
}

// TestContainersOfAStackCertificate follows a preview's pipeline beside production, whose tasks are on the same worker.
func TestContainersOfAStackCertificate(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker", "curl")
	t.Parallel()
	s := stacks{hosts(t, 2, "--audit-log", "/run/audit.log", "--docker-api-addr", ":2376", "--web-addr", ":9748"), t.TempDir()}
	s.must("n1", "cluster", "init")
	s.must("n2", "cluster", "join", "--token", strings.TrimSpace(s.must("n1", "cluster", "join-token", "-q", "worker")), "192.0.2.1")
	s.withImage(appArchive(t), "n1", "n2")
	s.file("stack.yml", certifiedStack)
	s.run(0, "echo noted >notes.txt; KEY=sesame "+deployCertified+"prod")
	s.run(0, "swarmnet cluster admin-cert --name wide --stack 'pr*' -o wide", "deployed stacks: prod")
	s.run(0, `swarmnet cluster admin-cert --name previews --stack 'pr[0-9]*' --allow bind=/run/files -o first
		swarmnet cluster admin-cert renew previews -o previews
		swarmnet cluster admin-cert ls --filter name=previews --format '{{.Role}} {{.Scope}}' | uniq -c`,
		"no deployed stack", "2 stack --stack pr[0-9]* --allow bind=/run/files")
	s.run(2, "swarmnet cluster admin-cert --stack shop --role operator -o bad", "either --role or --stack")
	holder := func(status int, script string, pieces ...string) {
		t.Helper()
		s.run(status, asPreviews+script, append(pieces, "!sesame")...)
	}

	holder(0, "KEY=one "+deployCertified+"pr1; KEY=two "+deployCertified+"pr1", "!warning")
	holder(0, "KEY=two "+deployCertified+"--dry-run pr1", "!update")
	holder(0, `swarmnet exec pr1_web cat /run/secrets/password /notes.txt
		swarmnet cp stack.yml pr1_web:/data/; swarmnet cp pr1_web:/data/stack.yml copy.yml; cmp stack.yml copy.yml
		swarmnet service run --entrypoint env pr1_web
		swarmnet service logs pr1_web
		swarmnet service inspect pr1_web prod_web
		task=$(swarmnet service ps -q --no-trunc -f desired-state=running pr1_web)
		docker exec $task env; docker logs $task; docker inspect $task
		swarmnet service rollback -q --verify 0 pr1_web; swarmnet exec pr1_web env
		printf three | swarmnet secret update -d pr1_password -
		swarmnet service scale -q --verify 0 pr1_web=1`,
		"twonoted", "KEY=two", "| two", "KEY=two", "KEY=(hidden)", "KEY=two", "\ntwo\n", "KEY=two", "KEY=one")

	s.file("more.yml", ordinaryPreview)
	holder(0, `swarmnet stack deploy -q --verify 0 --resolve-image never -c more.yml pr4
		swarmnet service release --stop pr4_db.1
		swarmnet service update -q --verify 0 --publish-take 8088:80 pr4_green
		swarmnet network update --internal pr4_back
		swarmnet stack rm --volumes pr4
		docker stack deploy --resolve-image never -c more.yml pr5; docker service scale -d pr5_green=2; docker stack rm pr5`)

	s.bash("n2", "swarmnet run -d --name pr1_box -- sleep 1000")
	prodTask := strings.TrimSpace(s.run(0, "swarmnet service ps -q --no-trunc prod_web"))
	for _, command := range []string{
		"swarmnet exec prod_web env", "swarmnet exec " + prodTask + " env", "docker exec " + prodTask + " env",
		"swarmnet cp prod_web:/run/secrets/password -", "swarmnet cp stack.yml prod_web:/data/", "docker cp " + prodTask + ":/data -",
		"swarmnet service logs prod_web", "docker service logs prod_web", "docker logs " + prodTask,
		"swarmnet service run prod_web env", "swarmnet service scale prod_web=0", "docker service rm prod_web",
		"swarmnet stack rm prod", "swarmnet stack rm --volumes prod", "swarmnet --node n2 volume rm --force prod_data",
		"KEY=x " + deployCertified + "prod",
	} {
		holder(0, "if "+command+"; then false; fi", "belongs to stack prod")
	}
	holder(125, "swarmnet --node n2 exec pr1_box env", "no task of a stack")
	holder(125, "swarmnet --node n2 run -- id", "previews has the role stack")
	holder(0, "docker inspect "+prodTask+"; docker service inspect prod_web; docker config inspect $(docker config ls -q)", "KEY=(hidden)")
	s.run(0, "swarmnet exec prod_web cat /data/index.html", "sesame")

	for refusal, setting := range overreachingFiles {
		s.file("bad.yml", "version: '3.9'\nservices: {web: {image: localhost/app, "+setting+"}}\n")
		holder(1, "swarmnet stack deploy --resolve-image never --dry-run -c bad.yml pr2", refusal)
		holder(1, "swarmnet stack deploy --resolve-image never -c bad.yml pr2", refusal)
		holder(1, "docker stack deploy --resolve-image never -c bad.yml pr3", refusal)
	}
	s.run(0, "swarmnet service ls; swarmnet network ls", "!pr2_", "!pr3_web")

	browser := "curl -sSN --noproxy '*' --cacert previews/ca.pem --cert previews/cert.pem --key previews/key.pem https://192.0.2.1:9748/"
	holder(0, browser+"v1/trace -X POST; "+browser+"v1/stream | head -c 100", "needs the role operator", "data: ")

	s.run(0, "swarmnet service update -q --verify 0 --cap-add NET_ADMIN pr1_web")
	holder(125, "swarmnet exec pr1_web id", "cannot be entered", "CAP_NET_ADMIN")
	holder(1, "swarmnet service update --image localhost/other pr1_web --no-resolve-image", "only be inspected or removed")
	holder(0, "swarmnet stack rm --volumes pr1; KEY=four "+deployCertified+"pr1")
	s.lacks("n1", "swarmnet exec pr1_web ls /data", "stack.yml")

	inHome := "cd " + s.home + "; " + asPreviews
	forward, shell := s.logged(inHome+"swarmnet port-forward pr1_web 8099:80"), s.logged(inHome+"swarmnet exec pr1_web sh -c 'echo in; sleep 1d'")
	s.awaitOutput("n1", "curl -s --noproxy '*' http://127.0.0.1:8099", "four")
	s.awaitOutput("n1", shell, "in")
	s.run(0, "swarmnet cluster admin-cert revoke previews")
	s.awaitOutput("n1", shell, `status [1-9]\d*$`)
	s.awaitOutput("n1", "curl -s --noproxy '*' http://127.0.0.1:8099; "+forward, "was revoked")
	const scope = `"Scope":"--stack pr\[0-9\]\* --allow bind=/run/files"`
	s.awaitOutput("n1", "cat /run/audit.log", scope+`,"Method":"Control/RemoveService".*PermissionDenied`)
	s.awaitOutput("n2", "cat /run/audit.log", scope+`,"Method":"Local/Exec".*PermissionDenied`)
}

// neededGrants has what the examples need beyond a certificate for their stack.
var neededGrants = map[string][]string{
	"dns":     {"role operator"},
	"https":   {"--allow port=443"},
	"traefik": {"--allow label=traefik", "role operator"},
	"vpn":     {"belongs to no stack"},
}

func TestE2EExamplesNeedNoGrants(t *testing.T) {
	t.Parallel()
	s := stacks{hosts(t, 1), t.TempDir()}
	s.run(0, "swarmnet cluster init; swarmnet cluster admin-cert --name previews --stack '*' -o previews")
	files, err := filepath.Glob("../examples/*/stack.yml")
	s.succeeds(err)
	for _, file := range files {
		dir, _ := filepath.Abs(filepath.Dir(file))
		name := filepath.Base(dir)
		out := s.run(0, asPreviews+fmt.Sprintf(`export LAN=192.0.2 BROKER_PASSWORD=one DB_PASSWORD=two REPLICATION_PASSWORD=three API_PASSWORD=four
			cp -r %s .; for f in cert.pem key.pem server.key peers.conf; do echo key >%s/$f; done
			swarmnet stack deploy --dry-run --resolve-image never -c %[2]s/stack.yml %[2]s || echo refused`, dir, name))
		needs := regexp.MustCompile("--allow [^`]+|role operator|belongs to no stack").FindAllString(out, -1)
		slices.Sort(needs)
		if !slices.Equal(slices.Compact(needs), neededGrants[name]) || strings.HasSuffix(out, "refused\n") != (needs != nil) {
			t.Errorf("%s should need %q:\n%s", name, neededGrants[name], out)
		}
	}
}

func TestContainersOfAnOlderWorkerAreClosedToAStackCertificate(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	t.Parallel()
	s := stacksOfRelease(t, release).with(t)
	const issue = "swarmnet cluster admin-cert --name previews --stack pr1 -o previews"
	s.run(1, issue, "level", "!previews\n")

	s.stopDaemon("n1")
	s.succeeds(s.StartVersion(t.Context(), "n1", binary))
	s.awaitOutput("n1", "swarmnet cluster info --format '{{.FeatureLevel}}'", fmt.Sprintf("^%d$", version.FeatureLevel))
	s.awaitContainerd("n1", "n2")
	s.file("stack.yml", certifiedStack)
	s.run(0, "echo noted >notes.txt; KEY=sesame "+deployCertified+"prod; "+issue)
	s.run(0, asPreviews+"KEY=one "+deployCertified+"pr1; swarmnet service logs pr1_web", "one")
	for _, service := range []string{"prod_web", "pr1_web"} {
		s.run(125, asPreviews+"swarmnet exec "+service+" env", "has the role read-only")
	}
	s.run(0, asPreviews+"swarmnet --node n2 inspect $(swarmnet service ps -q --no-trunc prod_web)", "KEY=(hidden)", "!sesame")

	s.stopDaemon("n2")
	s.succeeds(s.StartVersion(t.Context(), "n2", binary))
	s.soon(asPreviews+"swarmnet exec pr1_web env", "KEY=one")
}
