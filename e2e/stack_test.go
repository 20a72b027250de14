package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestE2EStacks needs no containerd, because it only looks at what is stored.
func TestE2EStacks(t *testing.T) {
	long(t)
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}
	t.Run("life", func(t *testing.T) { s.with(t).life() })
	t.Run("refusals", func(t *testing.T) { s.with(t).refusals() })
	t.Run("public files", func(t *testing.T) { s.with(t).publicFiles() })
	t.Run("killed", func(t *testing.T) { s.with(t).killedAtEachChange() })
}

const shopBefore = idle + `services:
  web: {<<: *idle, ports: ["8080:80"], secrets: [pw], shm_size: 1g, environment: [TOKEN], networks: [default, old]}
  api: {<<: *idle, ports: ["8081:80"], x-swarmnet: {allow-from: [web]}}
  gone: {<<: *idle, ports: ["8082:80"], configs: [old], volumes: ["data:/data"]}
  same: {<<: *idle, healthcheck: {test: "true"}}
networks: {old: }
volumes: {data: {driver_opts: {type: cifs, device: //192.0.2.9/a, o: password=planted-0}}}
secrets: {pw: {environment: PW}}
configs: {old: {content: a}}
`

// In shopAfter, ports pass to other services.
const shopAfter = idle + `services:
  web: {<<: *idle, ports: ["8082:80"], secrets: [pw], environment: [TOKEN=$TOKEN], networks: [default, new]}
  api: {<<: *idle, ports: ["8080:80"], x-swarmnet: {allow-from: any}}
  added: {<<: *idle, ports: ["8081:80"], configs: [new], depends_on: [same]}
  same: {<<: *idle, healthcheck: {test: "true"}}
networks: {new: }
secrets: {pw: {environment: PW}}
configs: {new: {content: b}}
`

func (s stacks) life() {
	s.file("before.yml", shopBefore)
	s.file("after.yml", shopAfter)
	s.file(".env", "PW=planted-1\nTOKEN=planted-2\n")
	s.file("next.env", "PW=planted-3\nTOKEN=planted-4\n")
	const before = "swarmnet stack deploy -c before.yml Shop"
	const after = "swarmnet stack deploy -c after.yml --env-file next.env Shop"
	s.keeps(0, before+" --dry-run", "read from .env", "create network Shop_default", "create secret Shop_pw",
		"create service Shop_web", "Ports[0].Published: 8080", "Replicas: 0", "Task.Env[TOKEN]: (hidden)", "!planted")
	s.run(0, before, "Creating network Shop_old", "Creating service Shop_web", "stack Shop is deployed")
	s.keeps(0, before, "!Creating", "!Updating", "stack Shop is unchanged")
	s.run(0, "swarmnet service update --force Shop_same; swarmnet stack config -c before.yml >all.yml 2>&-")
	s.keeps(0, "swarmnet stack deploy -c - --dry-run Shop <all.yml", "nothing would change")

	s.run(0, "swarmnet stack ls --format json", `{"Name":"Shop","Services":"4","Converged":true}`)
	s.run(0, "swarmnet stack services Shop -f name=Shop_w", "Shop_web", "*:8080->80/tcp", "!Shop_api")
	s.run(0, "swarmnet __complete stack ps S", "Shop")
	s.run(1, "swarmnet stack ps shop", `stack "shop" has no services`)

	s.keeps(1, after, "after.yml:3: services.web.ports: port 8082/tcp is in use by service Shop_gone",
		"`swarmnet service update --publish-take 8082:80/tcp Shop_web`")
	s.file("open.yml", idle+`services: {api: *idle, added: {<<: *idle, ports: ["8081:80"], x-swarmnet: {allow-from: any}}}`)
	s.keeps(0, "swarmnet stack deploy -c open.yml --dry-run Shop", "Shop_api keeps its network policy", "create service Shop_added")
	s.keeps(1, "sed 's/, x-swarmnet: {allow-from: any}//' open.yml | swarmnet stack deploy -c - Shop", "which has a network policy")
	s.keeps(0, after+" --prune --dry-run", "update secret Shop_pw", `AllowFrom: ["Shop_web"] -> (none)`, "update service Shop_web",
		"Ports[0].Published: 8080 -> 8082", "Task.Container.ShmSizeBytes: 1073741824 -> 0",
		"Task.Env[TOKEN]: (hidden) -> (hidden)", "Task.Secrets[/run/secrets/pw].Version: ", "remove service Shop_gone",
		"remove config Shop_old", "remove network Shop_old", "!planted", "!Shop_same", "!.env")
	s.run(0, after+" --prune --dry-run --format json", `{"Action":"remove","Kind":"service","Name":"Shop_gone"}`)
	s.run(0, after+" --prune", "Removing service Shop_gone", "Updating secret Shop_pw", "Updating service Shop_web",
		"Updating service Shop_api", "Creating service Shop_added", "Removing network Shop_old")
	s.run(0, "swarmnet service inspect --format '<{{.SpecVersion}}>' Shop_web", "<2>")
	s.keeps(0, after+" --prune", "stack Shop is unchanged")

	s.run(0, "swarmnet stack rm Shop", "Removing service Shop_web",
		"Removing secret Shop_pw\nRemoving config Shop_new\nRemoving network Shop_default")
	s.run(0, "for noun in service network secret config; do swarmnet $noun ls; done", "!Shop")
	s.run(0, "swarmnet stack rm Shop", "nothing to remove")
}

func (s stacks) refusals() {
	s.file("first.yml", idle+`services:
  a: {<<: *idle, ports: ["81:80"]}
  b: {<<: *idle, ports: ["82:80"]}
  c: *idle
`)
	s.run(0, `swarmnet stack deploy -c first.yml r; swarmnet network create -d overlay --subnet 10.77.0.0/24 r_taken
		echo a | swarmnet secret create r_taken -
		swarmnet service create -d --name r_taken --replicas 0 -- true; : >empty`)
	s.file("wrong.yml", idle+`services:
  a: {<<: *idle, ports: ["81:80"]}
  b: {<<: *idle, ports: ["81:80"]}
  c: {<<: *idle, deploy: {mode: global}}
  taken: {<<: *idle, networks: [taken, missing, overlap, fine], secrets: [absent]}
  large: {<<: *idle, environment: [A=`+strings.Repeat("a", 200<<10)+`]}
networks:
  taken:
  missing: {external: true}
  overlap: {ipam: {config: [{subnet: 10.77.0.0/16}]}}
  fine:
secrets:
  taken: {file: first.yml}
  absent: {external: true}
  empty: {file: empty}
  lost: {file: lost}
  unset: {environment: NOT_SET}
configs:
  template: {content: "{{ nosuch }}", template_driver: golang}
`)
	s.keeps(1, "swarmnet stack deploy -c wrong.yml r",
		"wrong.yml:4: services.b.ports: port 81/tcp is in use by service r_a",
		":5: services.c.deploy.mode: a service cannot change", ":6: services.taken: service r_taken exists",
		":7: services.large: its settings have 200 KiB", ":9: networks.taken: network r_taken exists",
		":10: networks.missing: the external network", ":11: networks.overlap: subnet 10.77.0.0/16 overlaps",
		":14: secrets.taken.file: secret r_taken exists", ":15: secrets.absent: the external secret",
		":16: secrets.empty.file",
		":17: secrets.lost.file", ":18: secrets.unset.environment", ":20: configs.template.content",
		"nothing is changed")
	s.file("image.yml", "services: {a: {image: 'localhost:1/nosuch'}}\nnetworks: {default: {attachable: true}}")
	s.keeps(1, "swarmnet stack deploy -c image.yml r", "image.yml:1: services.a.image: ", "--resolve-image never")
	s.run(0, "swarmnet stack rm r; swarmnet service ls; swarmnet secret ls", "r_taken", "r_taken")
}

// publicFiles deploys those situations of public stack files that the reader accepts.
func (s stacks) publicFiles() {
	dir, _ := filepath.Abs("../client/docker/compose/testdata/public")
	s.run(0, `swarmnet network create -d overlay proxy; echo a | swarmnet secret create token -
		swarmnet volume create scripts; n=0
		for file in $(grep -L '^#> refused' `+dir+`/*.yml); do
			deploy="swarmnet stack deploy -d --resolve-image never -c $file p$((n += 1))"
			$deploy
			$deploy | grep 'is unchanged'
		done
		swarmnet stack rm -d $(swarmnet stack ls -q)`, "stack p14 is unchanged")
}

// socket returns the address at which this process reaches the daemon of n1, which has a /run of its own.
func (s stacks) socket() string { return s.socketOf("n1") }

func (s stacks) socketOf(node string) string {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if b, _ := os.ReadFile(file); strings.Contains(string(b), "daemon\x00--data-dir\x00"+s.Dir()+"/"+node+"/") {
			return "unix://" + filepath.Dir(file) + "/root/run/swarmnet/swarmnet.sock"
		}
	}
	s.t.Fatal(node, " has no daemon")
	return ""
}

// deployUntil deploys a stack by a client that dies when the managers have made a number of changes. It reports whether
// the deploy has ended before that.
func (s stacks) deployUntil(changes int32, text, name string) bool {
	var begun atomic.Int32
	die := func(ctx context.Context, method string, in, out any, cc *grpc.ClientConn, call grpc.UnaryInvoker,
		opts ...grpc.CallOption) error {
		put, _ := in.(*pb.PutSecretRequest)
		if !strings.Contains(method, "/Get") && !strings.Contains(method, "/List") && !put.GetDryRun() {
			if begun.Add(1) > changes {
				return errors.New("killed")
			}
		}
		return call(ctx, method, in, out, cc, opts...)
	}
	conn, err := client.Dial(s.t.Context(),
		client.Config{Host: s.socket(), Options: []grpc.DialOption{grpc.WithChainUnaryInterceptor(die)}})
	s.succeeds(err)
	defer conn.Conn.Close()
	c := composetest.New(s.home, text)
	c.Name, c.Env["PW"], c.Env["TOKEN"] = name, "second", "second"
	_, wanted, err := c.Read()
	s.succeeds(err)
	dial := func(context.Context) (grpc.ClientConnInterface, error) { return conn.Conn, nil }
	plan, err := stack.NewPlan(s.t.Context(), ops.Client{Dial: dial}, wanted, stack.Options{Prune: true})
	s.succeeds(err)
	quiet := func(string, string) {}
	err = plan.Deploy(s.t.Context(),
		stack.Progress{Begin: func(stack.Change) {}, Show: quiet, End: quiet, Note: func(string) {}})
	if err != nil && begun.Load() <= changes {
		s.t.Fatal(err)
	}
	return err == nil
}

func (s stacks) killedAtEachChange() {
	s.file("before.yml", shopBefore)
	s.file("after.yml", shopAfter)
	for changes, done := int32(1), false; !done; changes++ {
		s.run(0, "PW=first swarmnet stack deploy -d -c before.yml k")
		done = s.deployUntil(changes, shopAfter, "k")
		if done && changes < 9 {
			s.t.Errorf("the deploy has made only %d changes", changes)
		}
		s.run(0, `export PW=second TOKEN=second; swarmnet stack deploy -q --prune -c after.yml k
			swarmnet stack deploy --prune --dry-run -c after.yml k
			echo $(swarmnet service inspect --format {{.SpecVersion}} k_web k_api k_added k_same); swarmnet stack rm k`,
			"nothing would change", "2 2 1 1")
	}
}

// The deploy changes two services, and the managers have the same warning for each.
func TestE2EStackPrintsAWarningOnce(t *testing.T) {
	long(t)
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 1)}.with(t)
	s.file("pair.yml", `x-base: &base {image: `+pinnedImage+`, labels: [round=$ROUND]}
services:
  each: {<<: *base, volumes: ["both:/data"], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}
  reader: {<<: *base, volumes: ["both:/data:ro"]}
volumes: {both: }
`)
	s.run(0, "ROUND=1 swarmnet stack deploy --detach -c pair.yml pair")
	out := s.run(0, "ROUND=2 swarmnet stack deploy --detach -c pair.yml pair")
	if n := strings.Count(out, "share volume pair_both"); n != 1 {
		t.Errorf("the warning is printed %d times:\n%s", n, out)
	}
}
