package stack

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// farConn takes a second of virtual time for each call.
type farConn struct{ grpc.ClientConnInterface }

func (c farConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	time.Sleep(time.Second)
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

// withSecrets returns a file with ten services, each with a network and a config, and with a share of the secrets.
func withSecrets(secrets int) string {
	var services, networks, configs, all strings.Builder
	for i := range 10 {
		var own []string
		for k := i; k < secrets; k += 10 {
			own = append(own, fmt.Sprint("k", k))
			fmt.Fprintf(&all, "  k%d: {environment: SMALL}\n", k)
		}
		fmt.Fprintf(&services, "  s%d: {image: a, networks: [n%[1]d], configs: [c%[1]d], secrets: [%s]}\n", i, strings.Join(own, ", "))
		fmt.Fprintf(&networks, "  n%d: {}\n", i)
		fmt.Fprintf(&configs, "  c%d: {content: x}\n", i)
	}
	return fmt.Sprintf("services:\n%snetworks:\n%sconfigs:\n%ssecrets:\n%s", &services, &networks, &configs, &all)
}

func TestIndependentRequestsOfADeployDoNotWaitForEachOther(t *testing.T) {
	for secrets, most := range map[int]int{10: 5, 100: 12} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, pb.Control_ServiceDesc)
			near := c.client.Dial
			c.client.Dial = func(ctx context.Context) (grpc.ClientConnInterface, error) {
				conn, err := near(ctx)
				return farConn{conn}, err
			}
			began := time.Now()
			c.deploy(withSecrets(secrets))
			if trips := int(time.Since(began) / time.Second); trips > most {
				t.Errorf("a stack with %d secrets takes %d round trips, want at most %d", secrets, trips, most)
			}
		})
	}
}
