package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/client/docker/dockerapi"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/managertest"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// cost is what a question takes of a daemon.
type cost struct{ calls, bytes int64 }

// meteredManager has the stack shop beside the stack big, and counts the calls of its clients.
type meteredManager struct {
	t            *testing.T
	host, dir    string
	calls, bytes atomic.Int64
}

func newMeteredManager(t *testing.T, others int) *meteredManager {
	m := &meteredManager{t: t, dir: t.TempDir()}
	l, err := net.Listen("unix", filepath.Join(m.dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	m.host = "unix://" + l.Addr().String()
	server := grpc.NewServer(grpc.UnaryInterceptor(m.count))
	pb.RegisterLocalServer(server, &fake{})
	backend := managertest.New(model.DefaultClusterSpec(), version.FeatureLevel)
	pb.RegisterControlServer(server, controlapi.New(backend))
	go server.Serve(l)
	t.Cleanup(server.Stop)
	m.ask("network create -d overlay --ingress --subnet 172.30.0.0/16 ingress")
	m.writeStack("big", others, 0)
	m.writeStack("shop", 3, 0)
	m.ask("stack deploy -d --resolve-image never -c DIR/big.yml big")
	m.ask("stack deploy -d --resolve-image never -c DIR/shop.yml shop")
	m.writeStack("shop", 3, 1)
	return m
}

func (m *meteredManager) count(ctx context.Context, req any, _ *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
	answer, err := serve(ctx, req)
	m.calls.Add(1)
	if err == nil {
		m.bytes.Add(int64(proto.Size(req.(proto.Message)) + proto.Size(answer.(proto.Message))))
	}
	return answer, err
}

// writeStack writes a file in which each service has a port, a volume, a network, a secret and a config.
func (m *meteredManager) writeStack(name string, services, release int) {
	sections := map[string]string{}
	for i := range services {
		sections["services"] += fmt.Sprintf("  s%d: {image: a, environment: {A: %d}, ports: ['%d:80'], volumes: ['v%[1]d:/v'], "+
			"networks: [n%[1]d], secrets: [k%[1]d], configs: [c%[1]d]}\n", i, release, 1000*len(name)+i)
		sections["volumes"] += fmt.Sprintf("  v%d: {}\n", i)
		sections["networks"] += fmt.Sprintf("  n%d: {}\n", i)
		sections["secrets"] += fmt.Sprintf("  k%d: {environment: SWARMNET_NOTICE_AFTER}\n", i)
		sections["configs"] += fmt.Sprintf("  c%d: {content: x}\n", i)
	}
	var text strings.Builder
	for key, entries := range sections {
		text.WriteString(key + ":\n" + entries)
	}
	if err := os.WriteFile(filepath.Join(m.dir, name+".yml"), []byte(text.String()), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// ask runs a command, or a request of Docker's API that begins with GET. It returns the cost and the answer.
func (m *meteredManager) ask(question string) (cost, string) {
	m.t.Helper()
	m.calls.Store(0)
	m.bytes.Store(0)
	var out, errs lockedText
	a := &app{stdin: strings.NewReader(""), stdout: &out, stderr: &errs, now: time.Now, atOnce: 1}
	args := strings.Fields(strings.ReplaceAll(question, "DIR", m.dir))
	m.t.Setenv("SWARMNET_HOST", m.host)
	root := a.root(args...)
	var err error
	if args[0] == "GET" {
		a.host = m.host
		answer := httptest.NewRecorder()
		dockerapi.Handler(a.ops(), dockerapi.Options{}).ServeHTTP(answer, httptest.NewRequest("GET", args[1], nil))
		if fmt.Fprint(&out, answer.Body); answer.Code != 200 {
			err = errors.New(out.String())
		}
	} else {
		root.SetArgs(args)
		root.SetOut(&out)
		root.SetErr(&errs)
		err = root.ExecuteContext(m.t.Context())
	}
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", question, err, errs.String())
	}
	a.conn.Close()
	return cost{m.calls.Load(), m.bytes.Load()}, out.String()
}

func TestAQuestionAboutOneObjectCostsTheSameBesideManyOthers(t *testing.T) {
	t.Setenv(noticeEnv, "0")
	t.Setenv("SWARMNET_CERT_PATH", "")
	many := 300
	if testenv.Quick() {
		many = 40
	}
	small, large := newMeteredManager(t, 3), newMeteredManager(t, many)
	const ofShop = `?filters={"label":["com.docker.stack.namespace=shop"]}`
	for _, c := range []struct{ question, answer string }{
		{"service ls --filter name=shop_s1", "shop_s1"},
		{"service ls --filter label=com.docker.stack.namespace=shop", "shop_s2"},
		{"service ps shop_s1", "shop_s1.1"},
		{"service inspect big_s1", "big_s1"},
		{"service inspect --pretty big_s1", "big_n1"},
		{"inspect big_s1", "big_s1"},
		{"network inspect -v big_n1", "big_s1"},
		{"network ls --filter label=com.docker.stack.namespace=shop", "shop_n1"},
		{"secret ls --filter name=shop_k1", "shop_s1"},
		{"secret inspect big_k1", "big_s1"},
		{"config ls --filter label=com.docker.stack.namespace=shop", "shop_s2"},
		{"config inspect big_c1", "big_s1"},
		{"stack services shop", "shop_s1"},
		{"stack ps shop", "shop_s2.1"},
		{"ps", "NAMES"},
		{"__complete service ps shop_", "shop_s1"},
		{"__complete network inspect shop_", "shop_n1"},
		{"__complete secret inspect shop_", "shop_k1"},
		{"GET /services" + ofShop, "shop_s1"},
		{`GET /services?filters={"name":["shop_s1"]}`, "shop_s1"},
		{"GET /services/big_s1", "big_k1"},
		{"GET /tasks" + ofShop, "ServiceID"},
		{"GET /networks" + ofShop, "shop_n1"},
		{"GET /networks/big_n1?verbose=1", "big_s1"},
		{`GET /secrets?filters={"name":["shop_k1"]}`, "shop_k1"},
		{`GET /configs?filters={"names":["big_c1"]}`, "big_c1"},
		{"network create -d overlay app", "\n"},
		{"service create -d --name web --network app -p 80:80 --allow-from shop_s1 --no-resolve-image a", "\n"},
		{"service update -d --env-add A=1 web", "web"},
		{"service rm web", "web"},
		{"stack deploy --dry-run --prune --resolve-image never -c DIR/shop.yml shop", "update service shop_s1"},
		{"stack deploy -d --resolve-image never -c DIR/shop.yml shop", "shop_s1"},
	} {
		few, _ := small.ask(c.question)
		got, answer := large.ask(c.question)
		const longerNumbers = 20 // of revisions, in percent at most
		if got.calls != few.calls || got.bytes > few.bytes*(100+longerNumbers)/100 {
			t.Errorf("%s costs %+v beside 3 services, and %+v beside %d", c.question, few, got, many)
		}
		if !strings.Contains(answer, c.answer) {
			t.Errorf("%s lacks %q:\n%s", c.question, c.answer, answer)
		}
	}
}

// Allocations stand for the work of the client and the manager.
func TestTheTrialOfANewStackDoesNotReadOtherServices(t *testing.T) {
	t.Setenv(noticeEnv, "0")
	t.Setenv("SWARMNET_CERT_PATH", "")
	work := func(others int) float64 {
		m := newMeteredManager(t, others)
		m.writeStack("later", 3, 0)
		return testing.AllocsPerRun(3, func() { m.ask("stack deploy --dry-run --resolve-image never -c DIR/later.yml later") })
	}
	if few, many := work(3), work(60); many > 1.2*few {
		t.Errorf("a trial takes %.0f allocations beside 3 services, and %.0f beside 60", few, many)
	}
}

// lockedText is a strings.Builder for several goroutines.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string { return l.text.String() }
