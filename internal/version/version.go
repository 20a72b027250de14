// Package version has the version of this build.
package version

import (
	"runtime/debug"
	"strings"
)

// Version and Commit are set by the linker in `make build`. Without that, they come from the build information of the
// Go command, so that `go install …/cmd/swarmnet@VERSION` makes a program that knows its version.
var (
	Version = "dev"
	Commit  = "unknown"
)

func init() {
	if info, ok := debug.ReadBuildInfo(); ok && Version == "dev" {
		Version, Commit = fromBuild(info)
	}
}

// fromBuild returns the version and commit of the main module. A module of a version control system has the commit in
// its settings. A module that was downloaded has it only in a pseudo-version (vX.Y.Z-TIME-COMMIT).
func fromBuild(info *debug.BuildInfo) (version, commit string) {
	version, commit = "dev", "unknown"
	if v := info.Main.Version; v != "" && v != "(devel)" {
		version = v
		if plain, _, _ := strings.Cut(v, "+"); pseudo(plain) {
			commit = plain[strings.LastIndexByte(plain, '-')+1:][:7]
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 7 {
			commit = s.Value[:7]
		}
	}
	return version, commit
}

// pseudo reports whether the version ends with a time of 14 digits and a commit of 12 digits, as in
// https://go.dev/ref/mod#pseudo-versions.
func pseudo(v string) bool {
	const end = len("20060102150405-abcdefabcdef")
	return len(v) > end && v[len(v)-13] == '-' && !strings.ContainsFunc(v[len(v)-end:len(v)-13], func(r rune) bool { return r < '0' || r > '9' })
}

// FeatureLevel is the highest feature level of a cluster that this version knows. The first addition to the stored
// forms after a release raises it by one. It rises no earlier, because a cluster of a higher level cannot go back to
// that release. docs/operate/upgrade.md names the release of each level.
const FeatureLevel = 12
