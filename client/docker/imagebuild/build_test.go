package imagebuild

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
)

var app = model.ImageRef{Registry: "docker.io", Path: "library/app", Tag: "1"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// savedImage returns an archive as Docker writes it, with a repeated layer.
func savedImage(arch string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	_ = w.WriteHeader(&tar.Header{Name: "b/layer.tar", Typeflag: tar.TypeSymlink, Linkname: "../a/layer.tar"})
	for name, text := range map[string]string{
		"manifest.json": `[{"Config": "c.json", "Layers": ["a/layer.tar", "b/layer.tar"]}]`,
		"c.json":        `{"os": "linux", "architecture": "` + arch + `"}`,
		"a/layer.tar":   "files",
	} {
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))})
		_, _ = w.Write([]byte(text))
	}
	_ = w.Close()
	return out.Bytes()
}

// program returns the path of a script that runs in its own folder.
func program(t *testing.T, name, script string) string {
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte("#!/bin/sh\ncd \"${0%/*}\"\n"+script), 0o700))
	return path
}

func newArchive(t *testing.T) *Archive {
	a, err := NewArchive()
	must(t, err)
	t.Cleanup(a.Remove)
	return a
}

// fakeBuilder builds for amd64 and arm64. For s390x it makes amd64 instead, and it cannot save other platforms.
func fakeBuilder(t *testing.T) Builder {
	path := program(t, "docker", `case $1 in
		build) echo "${2##*/}" >arch; echo "$* <$(cat)> $SWARMNET_BUILD_SECRET_0";;
		save) cat "$(cat arch).tar";;
		esac`)
	for asked, made := range map[string]string{"amd64": "amd64", "arm64": "arm64", "s390x": "amd64"} {
		must(t, os.WriteFile(filepath.Join(filepath.Dir(path), asked+".tar"), savedImage(made), 0o600))
	}
	return Builder{program: path}
}

func TestTwoPlatformsBecomeOneIndex(t *testing.T) {
	a := newArchive(t)
	recipe := Recipe{Context: "/src", Inline: "FROM x", Secrets: []Secret{{"a", "", "hush"}, {"b", "/x,y", ""}}}
	var out strings.Builder
	must(t, fakeBuilder(t).Build(t.Context(), []Image{{recipe, app, []string{"linux/amd64", "linux/arm64"}}}, a, &out))
	const call = `--file=- --secret=id=a,env=SWARMNET_BUILD_SECRET_0 --secret=id=b,"src=/x,y" /src <FROM x> hush`
	if strings.Count(out.String(), call) != 2 {
		t.Errorf("expected two calls with %s, got\n%s", call, &out)
	}
	file, digests, err := a.Finish()
	must(t, err)
	data, err := os.ReadFile(file)
	must(t, err)
	dir := blobDir(t.TempDir())
	read, err := imagearchive.Read(bytes.NewReader(data), dir)
	must(t, err)
	top, err := read.Names()
	must(t, err)
	var index oci.Index
	must(t, dir.decode(top[0].Root, &index))
	if len(top) != 1 || top[0].Root.Digest.String() != digests[app.Full()] || len(index.Manifests) != 2 {
		t.Fatalf("%v does not lead to two platforms: %+v, %+v", digests, top, index)
	}
	for _, d := range index.Manifests {
		var m oci.Manifest
		var has oci.Platform
		must(t, dir.decode(d, &m))
		must(t, dir.decode(m.Config, &has))
		_, err := os.Stat(dir.path(m.Layers[1]))
		if err != nil || has.Architecture != d.Platform.Architecture {
			t.Errorf("the entry for %v has %v: %v", d.Platform, has, err)
		}
	}
}

func TestWrongResultsOfABuilderAreRefused(t *testing.T) {
	for platform, want := range map[string]string{"linux/s390x": "is for linux/amd64", "linux/mips": "save: cat:"} {
		images := []Image{{Name: app, Platforms: []string{platform}}}
		err := fakeBuilder(t).Build(t.Context(), images, newArchive(t), io.Discard)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", platform, err, want)
		}
	}
}

func TestFindSkipsEnginesThatCannotBuild(t *testing.T) {
	t.Setenv("DOCKER_CONTEXT", "cluster")
	const fails = "echo stopped >&2; exit 1"
	for _, c := range []struct{ docker, podman, want string }{
		{"echo ' --load '", "", "docker [--load] <nil>"},
		{`[ $DOCKER_CONTEXT = default ] || echo Server: swarmnet`, "", "default context instead docker [] <nil>"},
		{"echo Server: swarmnet", "", "connects to swarmnet podman [] <nil>"},
		{"echo Server: swarmnet", fails, "no other engine answers docker [--load] <nil>"},
		{"[ $1 = version ] && echo Server: swarmnet", fails, "with Docker's buildx plugin"},
		{fails, "", "docker fails: stopped podman [] <nil>"},
		{fails, fails, "podman fails: stopped"},
	} {
		var note string
		programs := []string{program(t, "docker", c.docker), program(t, "podman", c.podman)}
		b, err := FindOrUseNode(t.Context(), programs, func(line string) { note = line })
		if got := fmt.Sprintln(note, filepath.Base(b.program), b.flags, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.docker, got, c.want)
		}
	}
}

func FuzzSavedImage(f *testing.F) {
	f.Add(savedImage("amd64"))
	f.Fuzz(func(t *testing.T, saved []byte) {
		a := newArchive(t)
		if a.add(app, "linux/amd64", bytes.NewReader(saved)) == nil {
			_, _, err := a.Finish()
			must(t, err)
		}
	})
}
