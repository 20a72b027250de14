package daemon

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/model"
)

func TestSharedLayersCountOnce(t *testing.T) {
	var images []containerd.ImageUsage
	var free []containerd.Unused
	add := func(tag, digest string, isFree bool, parts map[string]int64) {
		ref := model.ImageRef{Registry: "docker.io", Path: "library/app", Tag: tag, Digest: digest}
		images = append(images, containerd.ImageUsage{Ref: ref, Parts: parts})
		if isFree {
			free = append(free, containerd.Unused{Image: containerd.Image{Ref: ref}})
		}
	}
	add("3", "c", false, map[string]int64{"base": 1000, "c": 4})
	add("latest", "c", true, map[string]int64{"base": 1000, "c": 4})
	add("2", "b", true, map[string]int64{"base": 1000, "old": 100, "b": 2})
	add("", "a", true, map[string]int64{"base": 1000, "old": 100, "a": 1})
	u := imageUsage(images, free)
	got := fmt.Sprintln(u.GetSize(), u.GetReclaimable())
	for _, m := range u.GetItems() {
		got += fmt.Sprintln(m.GetNames(), m.GetSize(), m.GetShared(), m.GetActive())
	}
	const want = "1107 103\n[app:3 app:latest] 1004 1000 true\n[app:2] 1102 1100 false\n[app] 1101 1100 false\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
