package model

import (
	"strings"
	"testing"
)

func TestSecretsOfATaskAreChecked(t *testing.T) {
	file := func(target string) SecretRef { return SecretRef{Name: "a", Target: target} }
	for want, refs := range map[string][]SecretRef{
		"":                          {file("/a"), file("/ab"), file("/tmp/a"), {Name: "a", Env: "A"}},
		"either a target":           {{Name: "a", Target: "/a", Env: "A"}},
		"no login":                  {{Kind: KindLogin, Name: "a", Target: "/a"}},
		"is not possible":           {{Name: "../a", Target: "/a"}},
		`the target "a"`:            {file("a")},
		`the target "/proc/a"`:      {file("/proc/a")},
		`the target "/run/secrets"`: {file(SecretsDir)},
		"the highest is 777":        {{Name: "a", Target: "/a", Mode: 0o4755}},
		"no uid, gid or mode":       {{Name: "a", Env: "A", UID: 1}},
		`the variable "A=B"`:        {{Name: "a", Env: "A=B"}},
		"both secret a and config":  {file("/a"), {Kind: KindConfig, Name: "b", Target: "/a"}},
		"both a value and secret a": {{Name: "a", Env: "SET"}},
		"the target of a mount":     {file("/tmp")},
		"lies below the file":       {file("/a/b/c"), file("/a")},
		"too many":                  make([]SecretRef, maxSecretRefs+1),
	} {
		spec := TaskSpec{Command: []string{"a"}, Env: []string{"SET=1"}, Mounts: []Mount{{Target: "/tmp"}}}
		spec.Secrets = refs
		if err := spec.Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	box := SandboxSpec{Task: TaskSpec{Command: []string{"a"}, Secrets: []SecretRef{file("/a")}}}
	if err := box.Validate(); err == nil || !strings.Contains(err.Error(), "are for services") {
		t.Errorf("a sandbox with a secret: %v", err)
	}
}
