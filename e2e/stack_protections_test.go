package e2e

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// upForWarnings starts a manager and a worker.
func upForWarnings(t *testing.T, cfg lab.Config) (stacks, *tablesLab) {
	t.Helper()
	cfg.Binary, cfg.Managers, cfg.Workers = binary, 1, 1
	c := cluster{labtest.Up(t, cfg), t}
	return stacks{cluster: c}.with(t), &tablesLab{policyLab: policyLab{c}, manager: "n1"}
}

// upForStacks is upForWarnings with the image of whoamiStack.
func upForStacks(t *testing.T, cfg lab.Config) (stacks, *tablesLab) {
	t.Helper()
	needContainers(t)
	t.Parallel()
	s, l := upForWarnings(t, cfg)
	s.withWhoami("n2")
	return s, l
}

// whoamiStack returns a stack with the service db on n2, whose answers have the hostname db-0. keys are further keys of
// the service, and rest is the end of the file.
func whoamiStack(keys, rest string) string {
	return "services: {db: {image: " + whoamiImage + ", dns: 192.0.2.254, hostname: db-0, " +
		"deploy: {placement: {constraints: [node.hostname==n2]}}, " + keys + "}}\n" + rest
}

// adviceIn returns the code that follows "to open it" in an output, which must have that once.
func adviceIn(t *testing.T, output string) string {
	t.Helper()
	parts := strings.Split(output, "to open it, ")
	if len(parts) != 2 {
		t.Fatalf("expected one line about a protection:\n%s", output)
	}
	return strings.Split(parts[1], "`")[1]
}

// protection is something that an admin closes in the stack s, whose file is protectedStack.
type protection struct {
	name   string
	closes string // the admin's command
	// shows prints closed while the protection is there.
	shows, closed string
	// inService and inNetwork are the keys with which a file opens it. byDocker does so with Docker's client, if that can.
	inService, inNetwork, byDocker string
	// leaveOut removes it from a spec, and path is its field in an update mask.
	leaveOut func(*pb.ServiceSpec, *pb.NetworkSpec)
	path     string
}

func protectedStack(p protection) string {
	if !strings.Contains(p.inService, "ports") && p.name == "a port's address" {
		p.inService = `ports: ["5432:5432"]`
	}
	return fmt.Sprintf("services:\n  vpn: %s\n  db: {image: %s, deploy: {replicas: 0}, %s}\nnetworks: {default: {%s}}\n",
		idleService, pinnedImage, p.inService, p.inNetwork)
}

func protectionsOfAStack() []protection {
	const update, service, network = "swarmnet service update -d s_db ", "swarmnet service inspect s_db -f ", "swarmnet network inspect s_default -f "
	const docker = "docker service update -d --no-resolve-image s_db "
	return []protection{{
		name: "encryption", closes: "swarmnet network update -d --encrypted s_default", shows: network + "{{.Spec.Encrypted}}", closed: "true",
		inNetwork: `driver_opts: {encrypted: "false"}`,
		leaveOut:  func(_ *pb.ServiceSpec, n *pb.NetworkSpec) { n.Encrypted = false }, path: "encrypted",
	}, {
		name: "internal", closes: "swarmnet network update --internal s_default", shows: network + "{{.Spec.Internal}}", closed: "true",
		inNetwork: "internal: false",
		leaveOut:  func(_ *pb.ServiceSpec, n *pb.NetworkSpec) { n.Internal = false }, path: "internal",
	}, {
		name: "a policy", closes: update + "--allow-from s_vpn", shows: service + "{{.Spec.AllowFrom}}", closed: "s_vpn",
		inService: "x-swarmnet: {allow-from: any}", byDocker: docker + "--label-add swarmnet.allow-from=any",
		leaveOut: func(s *pb.ServiceSpec, _ *pb.NetworkSpec) { s.AllowFrom = nil }, path: "allow_from",
	}, {
		name: "an egress policy", closes: update + "--allow-to none", shows: service + "{{.Spec.AllowTo}}", closed: "none",
		inService: "x-swarmnet: {allow-to: any}", byDocker: docker + "--label-add swarmnet.allow-to=any",
		leaveOut: func(s *pb.ServiceSpec, _ *pb.NetworkSpec) { s.AllowTo = nil }, path: "allow_to",
	}, {
		name: "a port's address", closes: update + "--publish-rm 5432 --publish-add published=5432,target=5432,mode=host,ip=127.0.0.1",
		shows: service + "{{.Spec.Ports}}", closed: "127.0.0.1",
		inService: `ports: ["0.0.0.0:5432:5432"]`, byDocker: docker + "--publish-rm published=5432,target=5432,mode=host; " + docker + "--publish-add 5432:5432",
		leaveOut: func(s *pb.ServiceSpec, _ *pb.NetworkSpec) { s.Ports[0].HostIp = nil }, path: "ports",
	}, {
		name: "a shared namespace", closes: update + "--network-rm s_default --network-add service:s_vpn",
		shows: service + "{{.Spec.Task.NetworkMode}}", closed: "service:s_vpn", inService: "network_mode: bridge",
		leaveOut: func(s *pb.ServiceSpec, _ *pb.NetworkSpec) { s.Task.NetworkMode = "" }, path: "task.network_mode",
	}}
}

// byProgram sends the stored spec without a protection through gRPC. It returns the warnings.
func (s stacks) byProgram(p protection, isSpelled bool) string {
	ctx := s.t.Context()
	api, err := client.Dial(ctx, client.Config{Host: s.socket()})
	s.succeeds(err)
	defer api.Conn.Close()
	service, err := api.GetService(ctx, &pb.ObjectRef{Ref: "s_db"})
	s.succeeds(err)
	network, err := api.GetNetwork(ctx, &pb.ObjectRef{Ref: "s_default"})
	s.succeeds(err)
	p.leaveOut(service.GetSpec(), network.GetSpec())
	var mask *fieldmaskpb.FieldMask
	if isSpelled {
		mask = &fieldmaskpb.FieldMask{Paths: []string{p.path}}
	}
	if p.inNetwork != "" {
		_, err = api.UpdateNetwork(ctx, &pb.UpdateNetworkRequest{Ref: "s_default", Spec: network.GetSpec(), UpdateMask: mask})
		s.succeeds(err)
		return ""
	}
	service, err = api.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: "s_db", Spec: service.GetSpec(), UpdateMask: mask, OpensPorts: isSpelled})
	s.succeeds(err)
	return strings.Join(service.GetStatus().GetWarnings(), "\n")
}

func TestE2EOnlyWhatIsSpelledOutOpens(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "docker")
	const deploy = "swarmnet stack deploy -d -c "
	for _, p := range protectionsOfAStack() {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			s, isOfService := stacks{managerWithWorkers(t, 0), t.TempDir()}, p.inNetwork == ""
			s.file("silent.yml", protectedStack(protection{name: p.name}))
			s.file("spelled.yml", protectedStack(p))
			s.run(0, deploy+"silent.yml s", "!to open it")
			staysClosed := func() { s.t.Helper(); s.run(0, p.shows, p.closed) }

			s.run(0, p.closes)
			if isOfService {
				s.keeps(1, "swarmnet service rollback -d s_db", "service s_db would lose", "to open it, run")
				s.keeps(1, dockerAPI+"docker service rollback -d s_db", "service s_db would lose")
			}
			s.keeps(0, deploy+"silent.yml s --dry-run", " keeps ", "nothing would change")
			key := adviceIn(t, s.run(0, deploy+"silent.yml s", " keeps ", "is unchanged"))
			if !strings.Contains(p.inService+p.inNetwork, strings.TrimSuffix(key, "/tcp")) {
				t.Errorf("the advice is %s", key)
			}
			staysClosed()
			if out := s.run(0, dockerAPI+"docker stack deploy -d --resolve-image never -c silent.yml s"); isOfService && !strings.Contains(out, " keeps ") {
				t.Errorf("Docker's client says nothing:\n%s", out)
			}
			staysClosed()
			warnings := s.byProgram(p, false)
			staysClosed()
			if isOfService {
				s.run(0, "swarmnet service update -d --env-add A=1 s_db; swarmnet service rollback -d s_db", "!to open it")
				staysClosed()
			}

			openings := []func(){func() { s.run(0, deploy+"spelled.yml s", "!to open it") }, func() { s.byProgram(p, true) }}
			if isOfService {
				openings = append(openings, func() { s.run(0, adviceIn(t, warnings)+" -d", "!to open it") })
			} else {
				openings = append(openings, func() { s.run(0, strings.Replace(p.closes, " s_default", "=false s_default", 1)) })
			}
			if p.byDocker != "" {
				openings = append(openings, func() { s.run(0, dockerAPI+p.byDocker) })
			}
			for _, open := range openings {
				open()
				s.run(0, p.shows, "!"+p.closed)
				s.run(0, deploy+"silent.yml s", "!to open it")
				s.run(0, p.closes)
				staysClosed()
			}
		})
	}
}

func TestE2EAChangeKeepsProtectionsOrIsRefused(t *testing.T) {
	t.Parallel()
	s := stacks{managerWithWorkers(t, 0), t.TempDir()}
	const deploy, ports = "swarmnet stack deploy -d -c stack.yml ", "swarmnet service inspect -f '{{.Spec.Ports}} {{.Spec.Task.Env}}' "
	service := func(name, keys string) string {
		return fmt.Sprintf("  %s: {image: %s, deploy: {replicas: 0}, %s}\n", name, pinnedImage, keys)
	}

	t.Log("a rollback of a release keeps the address that came with it")
	s.run(0, `swarmnet service create -d --name db --replicas 0 -p published=5432,target=5432,mode=host -e A=old -- true
		swarmnet service update -d --env-add A=new --publish-rm 5432 --publish-add published=5432,target=5432,mode=host,ip=127.0.0.1 db`)
	s.run(0, "swarmnet service rollback -d db; "+ports+"db", "keeps port 5432:5432/tcp on 127.0.0.1", "127.0.0.1", "[A=old]")

	t.Log("so does an automatic one")
	s.run(0, "swarmnet service create --name api --update-failure-action rollback -p published=8000,target=80,mode=host -e A=old -- sleep 1d")
	s.run(1, "swarmnet service update --env-add A=new --publish-rm 80 --publish-add published=8000,target=80,mode=host,ip=127.0.0.1 api -- false",
		"rolled back")
	s.run(0, ports+"api", "127.0.0.1", "[A=old]")

	t.Log("a renamed service keeps the address of its port")
	s.file("stack.yml", "services:\n"+service("a", `ports: ["127.0.0.1:81:80"]`))
	s.run(0, deploy+"s")
	s.file("stack.yml", "services:\n"+service("b", `ports: ["81:80"]`))
	s.run(0, deploy+"s --prune; "+ports+"s_b", "keeps port 81:80/tcp on 127.0.0.1", "127.0.0.1")

	t.Log("a sidecar cannot stay one with a port")
	s.file("stack.yml", "services:\n"+service("vpn", "")+service("app", "network_mode: 'service:vpn'"))
	s.run(0, deploy+"t")
	s.file("stack.yml", "services:\n"+service("vpn", "")+service("app", `ports: ["82:80"]`))
	s.keeps(1, deploy+"t", "would lose its place in network service:t_vpn", "write `network_mode: bridge`")
	s.file("stack.yml", "services:\n"+service("app", ""))
	s.keeps(0, deploy+"t", "keeps its place in network service:t_vpn")
	s.keeps(1, deploy+"t --prune", "service t_vpn has a sidecar")

	t.Log("an external network must have what the file says")
	s.run(0, "swarmnet network create -d overlay shared")
	s.file("stack.yml", "services:\n"+service("c", "networks: [shared]")+
		"networks: {shared: {external: true, internal: true, driver_opts: {encrypted: ''}}}")
	const fix = "swarmnet network update --encrypted --internal shared"
	s.keeps(1, deploy+"u", "the external network shared is not encrypted or internal: run `"+fix+"`")
	s.run(0, fix+" -d; "+deploy+"u", "!to open it")
}

func TestContainersDockersDeployKeepsAPortPrivate(t *testing.T) {
	longContainers(t)
	s, l := upForStacks(t, lab.Config{})
	s.file("stack.yml", whoamiStack(`ports: ["127.0.0.1:8081:80", "8080:80"]`, ""))
	s.run(0, "swarmnet stack deploy -c stack.yml shop")
	s.run(0, dockerAPI+"docker stack deploy --detach=false --resolve-image never -c stack.yml shop", "keeps port 8081:80/tcp on 127.0.0.1")
	l.answeredAs("db-0", policyClient{node: "n2"}, "127.0.0.1:8081")
	l.answeredAs("db-0", outsideClient, portOf("n1", 8080))
	for _, node := range []string{"n1", "n2"} {
		l.refusesSoon(outsideClient, portOf(node, 8081))
	}
}

func TestContainersProjectKeepsItsProtections(t *testing.T) {
	longContainers(t)
	compose := "PATH=" + needCompose(t) + ":$PATH swarmnet compose -p blog "
	up := compose + "up -d"
	s, l := upForStacks(t, lab.Config{})
	s.withWhoami("n1")
	const keys = "{image: " + whoamiImage + ", stop_grace_period: 0s, "
	project := func(ofApp string) {
		s.file("compose.yml", "services:\n  db: "+keys+`dns: 192.0.2.254, hostname: db-0, ports: ["${VPN_IP}:8081:80"]}`+
			"\n  app: "+keys+ofApp+"}")
	}
	project("network_mode: none")
	s.run(0, "VPN_IP=127.0.0.1 "+up, "!keeps")
	s.run(0, up, "service db keeps port 8081:80/tcp on 127.0.0.1", "0.0.0.0:8081:80")
	l.answeredAs("db-0", policyClient{node: "n1"}, "127.0.0.1:8081")
	l.refusesSoon(outsideClient, portOf("n1", 8081))
	s.run(0, "VPN_IP=0.0.0.0 "+up, "!keeps")
	l.answeredAs("db-0", outsideClient, portOf("n1", 8081))

	project("dns: 192.0.2.254")
	s.run(1, up, "service app would lose its network_mode", "swarmnet compose rm -sf app")
	s.run(0, compose+"rm -sf app; "+up)
}
