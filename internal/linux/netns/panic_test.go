package netns_test

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/util/panics"
)

func TestKernelPanicInANamespaceContinuesInTheCaller(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces)
	path := kerneltest.NewNamespace(t).Path
	read := func() error { panic("out of range") }
	for name, visit := range map[string]func(){
		"network": func() { _ = netns.Do(path, read) },
		"mounts":  func() { _ = netns.WithOwnMounts(nil, read) },
	} {
		if p := panics.Catch(visit); p == nil || p.Value != "out of range" {
			t.Errorf("%s: caught %v", name, p)
		}
	}
}
