package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestE2ERemoteCommands(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 2, "--audit-log", "/run/audit.log")
	c.must("n1", "cluster", "init")
	c.must("n2", "cluster", "join", "--token", c.sh("n1", "swarmnet cluster join-token -q worker"), "192.0.2.1")
	admin, operator, reader := c.laptop("admin"), c.laptop("operator"), c.laptop("read-only")
	fails := func(status int, text string, pieces ...string) {
		t.Helper()
		c.mustScript(script{node: lab.Outside, text: text, status: status, pieces: pieces})
	}
	c.sh("n1", `swarmnet service create --name all --mode global -- sh -c 'echo hello; exec sleep 1d'
		swarmnet service create --name web --update-monitor 1ms --constraint node.hostname==n2 -- swarmnet whoami`)

	for node, prefix := range map[string]string{"n1": "", lab.Outside: admin} {
		c.sh(node, prefix+`for name in web $(swarmnet service ps --format '{{.ID}} {{.Name}}' web all) \
				$(swarmnet service ps --no-trunc --format '{{.ID}} {{.Name}}' web all); do
				swarmnet exec $name true
			done
			head -c 9000000 /dev/zero | swarmnet exec -i web.1 cat | wc -c
			swarmnet logs all.n2; swarmnet top all.n2; swarmnet exec web.1 sh -c 'exit 7' || echo status $?
			swarmnet --node n2 ps; swarmnet volume create --node n2 far`,
			"9000000", "hello", "sleep 1d", "status 7", "web.1.")
	}
	c.sh("n2", "swarmnet volume inspect far")
	c.lacks("n1", "swarmnet volume ls", "far")
	c.sh("n1", "swarmnet __complete exec w", "web.1")
	c.sh(lab.Outside, reader+"test $(swarmnet stats -q all web.1 | wc -l) = 3")
	c.sh(lab.Outside, admin+"swarmnet --node n2 doctor --local || true", "has 192.0.2.2")
	fails(125, admin+"swarmnet exec all true", "service all has 2 tasks")
	fails(125, admin+"swarmnet exec wbe true", "web")
	fails(1, admin+"swarmnet --node n9 ps", "n9")
	fails(2, admin+"swarmnet --node n2 cluster leave", "cannot run on another node")
	fails(125, operator+"swarmnet exec web.1 true", "`swarmnet exec` needs the role admin")
	c.sh("n2", "swarmnet run --name own -- echo private")
	c.sh(lab.Outside, operator+"swarmnet logs all.n2", "hello")
	fails(1, operator+"swarmnet --node n2 logs own", "own is no task of a service")
	fails(1, reader+"swarmnet logs all.n2", "`swarmnet logs` needs the role operator")
	c.awaitOutput("n1", "cat /run/audit.log", `admin:admin.*Relay/Connect`)
	c.awaitOutput("n2", "cat /run/audit.log", `admin:admin.*192.0.2.254 via n1.*Local/Exec.*exit 7`)
	c.walkRelayedMethods()

	t.Log("a saved connection")
	saved := "export XDG_CONFIG_HOME=" + c.Dir() + "; exec 2>&1; "
	c.sh(lab.Outside, admin+saved+"swarmnet context create prod; swarmnet context use prod", "SWARMNET_HOST is set")
	c.sh(lab.Outside, saved+"swarmnet --context prod exec web.1 true; swarmnet node ls", "n2")
	fails(1, saved+"SWARMNET_CONTEXT=test swarmnet node ls", `no context "test"`)
	fails(1, saved+"swarmnet context rm prod", "current")
	fails(2, saved+"swarmnet --context prod lab ls", "this machine")
	c.sh(lab.Outside, saved+"swarmnet context use default; swarmnet context rm prod")
	c.lacks(lab.Outside, saved+"swarmnet context ls", "prod")

	t.Log("a forwarded port outlasts an update and the restart of both daemons")
	forward := c.startCommand(lab.Outside, "sh", "-c", operator+"exec swarmnet port-forward web 8000:80")
	forward.prints(t, "127.0.0.1:8000")
	const url = "http://127.0.0.1:8000"
	requests := c.load(20, "--timeout", "30s", url) // they wait for the new task
	c.must("n1", "service", "update", "--force", "--drain-delay", "3s", "web")
	forward.prints(t, "the task is stopping")
	requests.row(time.Now(), 5)
	if tasks, _ := tally(t, requests.replies()); len(tasks) != 2 {
		t.Errorf("the answers came from %v", tasks)
	}
	c.suffer("n1", daemonKilled)()
	c.suffer("n2", daemonKilled)()
	c.answers(url)

	t.Log("revocation ends a command")
	shell := c.startCommand(lab.Outside, "sh", "-c", admin+"swarmnet exec web.1 sh -c 'echo in; exec sleep 77d'")
	shell.prints(t, "in\n")
	c.must("n1", "cluster", "admin-cert", "revoke", "admin")
	shell.prints(t, "was revoked")
	c.awaitScript(script{node: "n1", text: "swarmnet top web.1", lacks: "77d"})

	c.stopDaemon("n2")
	c.refused("n1", 125, []string{"node n2"}, "exec", "web.1", "true")
	c.startDaemon("n2", "--remote-exec", "off")
	c.mustSoon("n1", "logs", "web.1")
	c.refused("n1", 125, []string{"remote-exec"}, "exec", "web.1", "true")
	c.must("n2", "exec", "web.1", "true")
}

// managerAs connects to the port of n1 from the lab's client host.
func (c cluster) managerAs(id *ca.Identity) *grpc.ClientConn {
	dial := func(context.Context, string) (net.Conn, error) {
		pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		ours, theirs := os.NewFile(uintptr(pair[0]), "ours"), os.NewFile(uintptr(pair[1]), "theirs")
		defer ours.Close()
		go func() {
			defer theirs.Close()
			_, _ = c.Exec(c.t.Context(), lab.Command{Node: lab.Outside, Stdin: theirs, Stdout: theirs,
				Argv: []string{"bash", "-c", "exec 3<>/dev/tcp/192.0.2.1/4747; cat <&3 & cat >&3"}})
		}()
		return net.FileConn(ours)
	}
	conn, err := grpc.NewClient("passthrough:///n1", id.DialOption(), grpc.WithContextDialer(dial))
	c.succeeds(err)
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// walkRelayedMethods calls every method on n2 with every role. The calls also claim to come from root.
func (c cluster) walkRelayedMethods() {
	socketOnly := strings.Fields("Init JoinCluster Leave AdoptSandbox ReleaseSandbox")
	root := fmt.Sprintf(`{"Kind":%d,"Local":true}`, ca.KindAdmin)
	claim := metadata.AppendToOutgoingContext(c.t.Context(), "swarmnet-caller-bin", root)
	for _, role := range []model.AdminRole{model.AdminReadOnly, model.AdminOperator, model.AdminFull} {
		read := func(name string) []byte {
			text, err := os.ReadFile(filepath.Join(c.Dir(), role.String(), name))
			c.succeeds(err)
			return text
		}
		id, err := ca.ParseIdentity(read("cert.pem"), read("key.pem"), read("ca.pem"))
		c.succeeds(err)
		node, err := relay.Dial(claim, c.managerAs(id), "n2")
		c.succeeds(err)
		defer node.Close()
		for method, rule := range rpcauth.API() {
			want := codes.OK
			switch {
			case !slices.Contains([]string{".Local", ".Images", ".Transfer"}, path.Ext(path.Dir(method))):
				want = codes.Unimplemented
			case role < rule.Role, slices.Contains(socketOnly, path.Base(method)):
				want = codes.PermissionDenied
			}
			if got := admission(claim, node, method); got != want {
				c.t.Errorf("%s as %s: %s, want %s", method, role, got, want)
			}
		}
	}
	worker, err := ca.Load(filepath.Join(c.Dir(), "n2/data/identity"))
	c.succeeds(err)
	conn := c.managerAs(worker)
	if _, err := relay.Dial(claim, conn, "n1"); status.Code(err) != codes.PermissionDenied {
		c.t.Errorf("a worker connects to another node: %v", err)
	}
	stream, err := pb.NewRelayClient(conn).CallBack(claim)
	c.succeeds(err)
	if _, err := relay.Greet(stream, "unasked"); status.Code(err) != codes.NotFound {
		c.t.Errorf("a worker calls back without a question: %v", err)
	}
}

// admission sends an empty request, and returns OK if it has reached its method.
func admission(ctx context.Context, conn grpc.ClientConnInterface, method string) codes.Code {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err == nil {
		_, _ = s.SendMsg(&emptypb.Empty{}), s.CloseSend()
		if header, _ := s.Header(); header == nil {
			err = s.RecvMsg(&emptypb.Empty{})
		}
	}
	switch code := status.Code(err); code {
	case codes.PermissionDenied, codes.Unauthenticated, codes.Unimplemented, codes.Unavailable:
		return code
	}
	return codes.OK
}

// A config-only network changes a node's description, so its agent opens another session.
func TestE2ERemoteCommandsWaitForANewSession(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	dir := t.TempDir()
	asking := c.startCommand("n1", "bash", "-ec",
		"until test -e "+dir+"/enough; do swarmnet --node n2 ps >/dev/null; done")
	for i := range 10 {
		name := fmt.Sprint("lan", i)
		c.must("n2", "network", "create", "--config-only", "-o", "parent=eth0", name)
		c.awaitOutput("n1", "swarmnet node inspect n2", `"`+name+`"`)
	}
	c.sh("n1", "touch "+dir+"/enough")
	asking.finish(t)
}
