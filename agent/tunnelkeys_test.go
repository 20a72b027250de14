package agent

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/model"
)

func TestTunnelKeysAreReplacedOnSchedule(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	var k *tunnelKeys
	start := func() {
		var err error
		if k, err = loadTunnelKeys(path); err != nil {
			t.Fatal(err)
		}
	}
	set := model.EmptyAssignmentSet()
	set.Cluster.Encryption = model.Encryption{}.WithDefaults()
	confirm := func() [32]byte {
		set.Nodes[set.Self] = model.Node{
			Description: model.NodeDescription{WireGuardPubKey: k.publicKey()},
			Status:      model.NodeStatus{State: model.NodeReady},
		}
		return [32]byte(k.publicKey())
	}
	step := func(hour int64, want bool, when string) {
		t.Helper()
		if got, err := k.rotateIfDue(set, time.Unix(hour*3600, 0)); got != want || err != nil {
			t.Fatalf("%s: replaced is %v, error %v", when, got, err)
		}
		start()
	}
	has := func(public [32]byte) bool { return wgtypes.Key(k.privateKeyFor(public)).PublicKey() == public }

	start()
	first := confirm()
	step(0, false, "at the first use")
	step(10, false, "within the lifetime")
	step(12, true, "after the lifetime")
	step(99, false, "while no manager answers")
	if !has(first) {
		t.Error("the old key is gone before the managers have the new one")
	}
	second := confirm()
	step(13, false, "after the confirmation")
	if has(first) || !has(second) {
		t.Error("only the new key must be left")
	}
	set.Nodes["away"] = model.Node{}
	step(24, false, "while a node is away")
	step(36, true, "after twice the lifetime")
	confirm()
	set.Cluster.Encryption.KeyGeneration++
	step(36, true, "in a new generation")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key file: %v, %v", info, err)
	}
}
