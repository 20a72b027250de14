package model

import (
	"slices"
	"strings"
	"testing"
)

func TestConstraintOnTheAddressOfANode(t *testing.T) {
	n := Node{Description: NodeDescription{APIAddr: "192.0.2.1:4747"}}
	for text, want := range map[string]bool{
		"node.ip==192.0.2.0/24": true, "node.ip == 192.0.2.1": true, "node.ip!=192.0.2.7/24": false,
		"node.ip==192.0.2.2": false, "node.ip!=2001:db8::/32": true,
	} {
		if c, err := ParseConstraint(text); err != nil || c.Match(n) != want || !IsIPConstraint(text) {
			t.Errorf("%s: got %t, %v", text, c.Match(n), err)
		}
	}
	if _, err := ParseConstraint("node.ip==web"); err == nil {
		t.Error("a name is accepted")
	}
}

func TestRunsOn(t *testing.T) {
	for pair, want := range map[string]bool{
		"linux/amd64 amd64": true, "linux/386 amd64": true, "linux/arm/v7 arm64": true, "linux/aarch64 arm64": true,
		"linux/amd64 386": false, "linux/arm amd64": false, "windows/amd64 amd64": false, " amd64": false,
	} {
		if platform, arch, _ := strings.Cut(pair, " "); RunsOn(platform, arch) != want {
			t.Errorf("%s: want %v", pair, want)
		}
	}
}

func TestOnlyNewPlacementsPut32BitImagesOnNewNodes(t *testing.T) {
	node := func(arch string, level uint32) Node {
		return Node{Description: NodeDescription{OS: "linux", Arch: arch, FeatureLevel: level}}
	}
	stored := Placement{Platforms: []string{"linux/386", "linux/arm", "linux/arm64"}}
	pinned := Placement{Platforms: PlacementPlatforms(PlacementPlatforms(stored.Platforms))}
	want := []string{"linux/386", "linux/386_on_amd64", "linux/arm", "linux/arm64"}
	if !slices.Equal(pinned.Platforms, want) || ValidatePlatform(want[1]) != nil {
		t.Errorf("got %v, want %v", pinned.Platforms, want)
	}
	if stored.HasPlatformOf(node("amd64", CompatibleLevel)) {
		t.Error("an upgrade gives an existing service more nodes")
	}
	if !pinned.HasPlatformOf(node("amd64", CompatibleLevel)) {
		t.Error("amd64 does not get the image for 386")
	}
	if pinned.HasPlatformOf(node("amd64", CompatibleLevel-1)) || pinned.HasPlatformOf(node("s390x", CompatibleLevel)) {
		t.Error("a node gets an image that it cannot run")
	}
}
