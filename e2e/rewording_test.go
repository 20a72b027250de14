package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestE2EUpgradeAcrossARewording has one manager apply a refusal in new words, and two in those of the release. All
// keep their words in a snapshot, and compare their states after the upgrade.
func TestE2EUpgradeAcrossARewording(t *testing.T) {
	slow(t)
	r := upRolling(t, releasedProgram(t, "SWARMNET_LEVEL4"), 1)
	const words = "is in use by service"
	program, err := os.ReadFile(binary)
	r.succeeds(err)
	reworded := filepath.Join(t.TempDir(), "swarmnet")
	r.succeeds(os.WriteFile(reworded, bytes.ReplaceAll(program, []byte(words), bytes.ToUpper([]byte(words))), 0o755))
	const create = "swarmnet service create -d --replicas 0 -p 80:80 --name "
	r.sh("n1", create+"first -- true")

	r.roll("n1", reworded)
	r.sh("n2", "! "+create+"second -- true")
	r.sh("n2", `for i in $(seq 25); do head -c 400000 /dev/urandom | swarmnet config create c$i -; done`)
	for _, n := range three {
		r.awaitOutput(n, "find "+filepath.Join(r.Dir(), n)+" -name '*.snap' -size +1000k", "snap")
	}
	r.roll("n2", reworded)
	r.roll("n3", reworded)
	r.sh("n2", create+"second -- true 2>&1 | grep '"+strings.ToUpper(words)+"'")

	conn, err := client.Dial(t.Context(), client.Config{Host: stacks{cluster: r.cluster}.socket()})
	r.succeeds(err)
	defer conn.Conn.Close()
	for range 600 { // the managers compare their states every 1,000 entries
		n, err := conn.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "n"}})
		r.succeeds(err)
		_, err = conn.RemoveNetwork(t.Context(), &pb.ObjectRef{Ref: n.GetId()})
		r.succeeds(err)
	}
	for _, n := range three {
		r.waitWorking(n)
	}
}
