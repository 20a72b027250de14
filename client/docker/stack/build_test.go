package stack

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

func TestImagesAreBuiltForTheNodesOfTheirServices(t *testing.T) {
	nodes := make([]ops.Node, 3)
	for i, arch := range []string{"amd64", "arm64", "riscv64"} {
		nodes[i].Description = model.NodeDescription{Hostname: arch, OS: "linux", Arch: arch, Containerd: "2"}
	}
	nodes[1].Status.State = model.NodeDown
	nodes[2].Description.Containerd = ""
	on := func(node string) string { return "deploy: {placement: {constraints: [node.hostname==" + node + "]}}" }
	const both = " [linux/amd64 linux/arm64]"
	for _, c := range []struct{ services, want string }{
		{"A.b: {build: .}, c: {image: x}", "<localhost/s_a-b:latest" + both + ">"},
		{"a: {image: x, build: ., " + on("arm64") + "}", "<x:latest [linux/arm64]>"},
		{"a: {image: x, build: ., " + on("later") + "}", "<x:latest" + both + ">"},
		{"a: {image: x, build: ., platform: linux/arm64/v8}", "<x:latest [linux/arm64/v8]>"},
		{"a: {image: x, build: {platforms: [linux/amd64, linux/s390x]}}, b: {image: x}", "<x:latest [linux/amd64]>"},
		{"a: {image: x, build: ., " + on("arm64") + "}, b: {image: 'x:latest'}", "<x:latest" + both + ">"},
		{"a: {image: x, build: {platforms: [linux/386, linux/arm/v7, linux/arm64]}}", "[linux/386 linux/arm64]>"},
		{"a: {image: x, build: .}, b: {image: x, build: {}}", "<x:latest" + both + ">"},
		{"a: {image: x, build: ., depends_on: [b]}, b: {image: z, build: .}", "<z:latest" + both + "x:latest"},
		{"a: {image: x, build: .}, b: {image: x, build: {target: t}}", "services.a builds x:latest differently"},
		{"a: {build: {platforms: [linux/s390x]}}", "no node for this service has such a platform"},
		{"a: {build: {dockerfile: gone}}", "gone does not exist"},
	} {
		file := composetest.New(t.TempDir(), "services: {"+c.services+"}")
		file.Options.Build = true
		_, s, err := file.Read()
		if err != nil {
			t.Fatal(err)
		}
		builds, err := PlanBuilds(s, nodes)
		var got string
		for _, im := range builds.Images {
			got += fmt.Sprint(im.Name, im.Platforms)
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains("<"+got+">", c.want) {
			t.Errorf("%s: got %s, want %s", c.services, got, c.want)
		}
	}
}
