package stack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const rivalServices = 30

// rivalFile returns the stack file of a release. Its first service is the same in all releases.
func rivalFile(release string) string {
	text := "networks: {back: {ipam: {config: [{subnet: 10.9.0.0/24}]}}}\n" +
		"configs: {page: {content: " + release + "}}\nservices:\n  db: {image: db, networks: [back]}\n"
	for i := 1; i < rivalServices; i++ {
		text += fmt.Sprintf("  s%d: {image: 'app:%s', configs: [page], ports: ['%d:80'], networks: [default, back]}\n",
			i, release, 8000+i)
	}
	return text
}

func deployDetached(ctx context.Context, p *Plan) error {
	quiet, silent := func(string, string) {}, func(string) {}
	return p.Deploy(ctx, Progress{Detach: true, Begin: func(Change) {}, Show: quiet, End: quiet, Note: silent, Warn: silent})
}

// has reports whether the cluster has all of a file.
func (c *cluster) has(text string) bool {
	p, err := c.plan(text)
	if err != nil {
		c.t.Fatal(err)
	}
	return len(p.Changes()) == 0
}

func newRivalCluster(t *testing.T) *cluster {
	c := newCluster(t, pb.Control_ServiceDesc)
	ingress := &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "ingress", Ingress: true}}
	conn, _ := c.client.Dial(t.Context())
	if _, err := pb.NewControlClient(conn).CreateNetwork(t.Context(), ingress); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *cluster) createOnlyNetworks() {
	p, err := c.plan(rivalFile("none"))
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range p.networks {
		if _, err := c.client.CreateNetwork(c.t.Context(), n.Spec); err != nil {
			c.t.Fatal(err)
		}
	}
}

func TestOneOfTwoFirstDeploysSucceeds(t *testing.T) {
	for _, releases := range [][]string{{"v1", "v1"}, {"v1", "v2"}} {
		t.Run(strings.Join(releases, " and "), func(t *testing.T) {
			c := newRivalCluster(t)
			if releases[0] != releases[1] { // otherwise the networks may decide the race
				c.createOnlyNetworks()
			}
			var plans []*Plan
			for _, release := range releases {
				p, err := c.plan(rivalFile(release))
				if err != nil {
					t.Fatal(err)
				}
				plans = append(plans, p)
			}
			errs := make([]error, len(plans))
			var wg sync.WaitGroup
			for i, p := range plans {
				wg.Go(func() { errs[i] = deployDetached(t.Context(), p) })
			}
			wg.Wait()
			if releases[0] == releases[1] && (errs[0] != nil || errs[1] != nil) {
				t.Fatalf("deploys of the same file have failed: %v", errs)
			}
			isDeployed := func(i int) bool {
				for s := range c.View().Services() {
					if image := s.Spec.Task.Image(); strings.Contains(image, "app") && !strings.HasSuffix(image, releases[i]) {
						return false
					}
				}
				return errs[i] == nil
			}
			if !isDeployed(0) && !isDeployed(1) {
				t.Errorf("neither release is deployed: %v", errs)
			}
		})
	}
}

// beforeCheck is a connection that calls a function before each stream.
type beforeCheck struct {
	grpc.ClientConnInterface
	do func()
}

func (b beforeCheck) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	b.do()
	return b.ClientConnInterface.NewStream(ctx, desc, method, opts...)
}

// The managers refuse to create what another deploy has created since the plan has read the cluster.
func TestOutdatedPlanIsMadeAgain(t *testing.T) {
	c := newRivalCluster(t)
	_, s, err := composetest.New(t.TempDir(), rivalFile("v2")).Read()
	if err != nil {
		t.Fatal(err)
	}
	conn, _ := c.client.Dial(t.Context())
	overtaken := beforeCheck{conn, sync.OnceFunc(func() { c.deploy(rivalFile("v1")) })}
	client := c.client
	client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return overtaken, nil }
	p, err := NewPlan(t.Context(), client, s, Options{Resolve: ResolveNever})
	if err == nil {
		err = deployDetached(t.Context(), p)
	}
	if err != nil || !c.has(rivalFile("v2")) {
		t.Errorf("the later release is not deployed: %v", err)
	}
}

// Two deploys could otherwise both fail, if each has stored one of two configs last.
func TestFirstDeployStoresAReplacedConfigAgain(t *testing.T) {
	c := newRivalCluster(t)
	file := func(release string) string {
		return fmt.Sprintf("configs: {a: {content: %s}, b: {content: %[1]s}}\nservices: {web: {image: app, configs: [a, b]}}", release)
	}
	p, err := c.plan(file("v1"))
	if err != nil {
		t.Fatal(err)
	}
	replaceConfig := func(change Change) {
		if change.Kind != kindService {
			return
		}
		rival := p.secrets[0].put
		rival.Data = []byte("v2")
		if _, err := c.client.PutSecret(t.Context(), rival); err != nil {
			t.Error(err)
		}
	}
	quiet := func(string, string) {}
	err = p.Deploy(t.Context(), Progress{Detach: true, Begin: replaceConfig, Show: quiet, End: quiet, Note: func(string) {}})
	if err != nil || !c.has(file("v1")) {
		t.Errorf("the service lacks the contents of its file: %v", err)
	}
}

func TestJobGetsTheConfigOfItsDeploy(t *testing.T) {
	c := newRivalCluster(t)
	file := func(tag string) string {
		return "configs: {a: {content: own}}\nservices: {job: {image: 'app:" + tag + "', configs: [a], deploy: {mode: replicated-job}}}"
	}
	c.deploy(file("v1"))
	own, _ := c.View().SecretByName(model.KindConfig, "s_a")
	p, err := c.plan(file("v2"))
	if err != nil {
		t.Fatal(err)
	}
	rival := ops.SecretPut{Kind: own.Kind, Name: own.Name, Labels: own.Labels, Data: []byte("another")}
	_, err = c.client.PutSecret(t.Context(), rival)
	if err = errors.Join(err, deployDetached(t.Context(), p)); err != nil {
		t.Fatal(err)
	}
	job, _ := c.View().ServiceByName("s_job")
	if job.Spec.Task.Secrets[0].Version != own.Newest().ID {
		t.Error("the job has the content of another client")
	}
}
