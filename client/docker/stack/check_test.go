package stack

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/managertest"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// cluster is the API of a manager without raft and nodes. Its memory budget is 16 MiB.
type cluster struct {
	*managertest.Manager
	t      *testing.T
	client ops.Client
	keep   bool // deploy without --prune
}

func newCluster(t *testing.T, api grpc.ServiceDesc) *cluster {
	spec := model.DefaultClusterSpec()
	spec.MemoryBudget = 16 << 20
	c := &cluster{t: t, Manager: managertest.New(spec, version.FeatureLevel)}
	l := bufconn.Listen(1 << 16)
	server := grpc.NewServer()
	server.RegisterService(&api, controlapi.New(c))
	go server.Serve(l)
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:manager", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c.client.Remote = errors.New("there is no node")
	c.client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return conn, nil }
	return c
}

// NodePaths lets the managers ask about paths. No node answers.
func (*cluster) NodePaths() (controlapi.PathsFunc, func()) {
	return func(context.Context, model.Node, *pb.FindPathsRequest) (*pb.NodePaths, error) {
		return &pb.NodePaths{}, nil
	}, func() {}
}

// plan returns the plan of a deploy. It must change nothing.
func (c *cluster) plan(text string) (*Plan, error) {
	c.t.Helper()
	files := composetest.New(c.t.TempDir(), text)
	files.Env["SMALL"], files.Env["LABEL"] = "x", strings.Repeat("x", 60<<10)
	files.Env["LARGE"] = strings.Repeat("x", 121<<10)
	_, s, err := files.Read()
	if err != nil {
		c.t.Fatal(err)
	}
	before := c.View()
	p, err := NewPlan(c.t.Context(), c.client, s, Options{Prune: !c.keep, Resolve: ResolveNever})
	if c.View() != before {
		c.t.Error("the plan has changed the cluster")
	}
	return p, err
}

func (c *cluster) deploy(text string) {
	c.t.Helper()
	p, err := c.plan(text)
	if err == nil {
		quiet := func(string, string) {}
		err = p.Deploy(c.t.Context(),
			Progress{Detach: true, Begin: func(Change) {}, Show: quiet, End: quiet, Note: func(string) {}})
	}
	if err != nil {
		c.t.Fatalf("%s: %v", text, err)
	}
}

const (
	// large takes more than half of the budget.
	large = "{image: x, deploy: {replicas: 150}}"
	// withVariable has the name of a variable as its argument.
	withVariable = "services: {a: {image: x, x-swarmnet: {secret-env: {V: v}}}}\nsecrets: {v: {environment: %s}}"
)

func TestTheManagersCheckAStackBeforeTheFirstChange(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	c.deploy("services: {old: {image: x}}")
	const label = `"{{.Service.Labels.l}}"`
	for _, tc := range []struct{ text, want string }{
		{fmt.Sprintf(withVariable, "LARGE"), "stack.yml:1: services.a: secret s_v cannot be the variable V"},
		{"services: {a: " + large + ", b: " + large + "}", "budget"},
		{"services: {old: {image: x, deploy: {replicas: 9999}}}", "budget"},
		{"services: {a: {image: x, networks: [m, n]}}\n" +
			"networks: {m: &n {driver_opts: {" + model.OptionVNI + ": 5000}}, n: *n}", "stack.yml:2: networks.n: "},
		{"services: {a: {image: x, deploy: {labels: {l: $LABEL}},\n" +
			"  environment: {A: &t " + label + ", B: *t, C: *t, D: *t, E: *t}}}", "more than 256 KiB of text"},
	} {
		if _, err := c.plan(tc.text); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.text, err, tc.want)
		}
	}
}

func TestTheCheckSeesTheEarlierChangesOfADeploy(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	const port = "{image: x, ports: [{published: 80, target: 80, mode: host}]}"
	const subnets = "services: {a: {image: x, networks: [n]}}\nnetworks: {n: {ipam: {config: [%s]}}}"
	c.deploy("services: {a: " + large + ", p: " + port + "}")
	c.deploy("services: {b: " + large + ", q: " + port + "}")
	c.deploy("services: {a: " + large + ", b: {image: x}}")
	c.deploy(fmt.Sprintf(withVariable, "SMALL"))
	c.deploy(fmt.Sprintf(withVariable, "LABEL"))
	c = newCluster(t, pb.Control_ServiceDesc)
	c.deploy(fmt.Sprintf(subnets, "{subnet: 192.0.2.0/25}"))
	c.deploy(fmt.Sprintf(subnets, "{subnet: 192.0.2.0/25}, {subnet: 192.0.2.128/25}"))
}

func TestADeployTakesNoValueAwayThatTheShellLacks(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	c.deploy("services: {a: {image: x, environment: [PASSWORD=hush, OPTIONAL]}}")
	_, err := c.plan("services: {a: {image: x, environment: [PASSWORD, OPTIONAL]}}")
	if said := fmt.Sprint(err); !strings.Contains(said, "PASSWORD is not set") || strings.Contains(said, "OPTIONAL") {
		t.Errorf("got %v, want a refusal that names only PASSWORD", err)
	}
	c.deploy("services: {a: {image: x, environment: [OPTIONAL]}}")
}

func TestANetworkDoesNotStayMoreOpenThanItsFilesSay(t *testing.T) {
	const file = "services: {a: {image: x}}\nnetworks: {default: {ipam: {config: [{subnet: 192.0.2.0/24%s}]}}}"
	const want = "cannot change its gateway, range"
	c := newCluster(t, pb.Control_ServiceDesc)
	c.deploy(fmt.Sprintf(file, ""))
	if _, err := c.plan(fmt.Sprintf(file, ", ip_range: 192.0.2.0/28")); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestADeployChangesANetworksSettings(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	const file = "services: {a: {image: x}}\nnetworks: {default: {name: app, %s}}"
	const all = "internal: true, attachable: true, enable_ipv6: true, labels: [a=b], " +
		"driver_opts: {encrypted: '', com.docker.network.driver.mtu: 1300}, ipam: {config: [{subnet: 'fd00:1::/64'}]}"
	c.deploy(fmt.Sprintf(file, ""))
	for _, step := range []struct {
		settings, want string
		warnings       int // for each protection that stays
	}{
		{all, "internal=true attachable=true encrypted=true mtu=1300 a=b subnets=2", 0},
		{"", "internal=true attachable=false encrypted=true mtu=0 a= subnets=2", 2}, // the file does not say IPv6
		{"internal: false, driver_opts: {encrypted: 'false'}", "internal=false attachable=false encrypted=false mtu=0 a= subnets=2", 0},
	} {
		text := fmt.Sprintf(file, step.settings)
		if p, _ := c.plan(text); strings.Count(fmt.Sprint(p.Warnings), "network app keeps") != step.warnings {
			t.Errorf("%s: the warnings are %v", step.want, p.Warnings)
		}
		c.deploy(text)
		n, _ := c.View().NetworkByName("app")
		s := n.Spec
		got := fmt.Sprintf("internal=%t attachable=%t encrypted=%t mtu=%d a=%s subnets=%d",
			s.Internal, s.Attachable, s.Encrypted, s.WantedMTU(), s.Labels["a"], len(n.Subnets))
		if got != step.want {
			t.Errorf("got %s, want %s", got, step.want)
		}
		if p, err := c.plan(text); err != nil || len(p.Changes()) > 0 {
			t.Errorf("the same file again: %v, %v", p.Changes(), err)
		}
	}
	for settings, want := range map[string]string{
		"enable_ipv6: false":     "cannot lose IPv6",
		"driver_opts: {vni: 77}": "cannot change its VNI",
	} {
		if _, err := c.plan(fmt.Sprintf(file, settings)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}
