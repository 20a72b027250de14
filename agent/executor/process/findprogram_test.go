package process

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet"
)

func TestLacksProgramOnlyIfATaskCannotFindIt(t *testing.T) {
	type task = swarmnet.TaskSpec
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(dir+"/twin", nil, 0o755), os.WriteFile(dir+"/text", nil, 0o644),
		os.Mkdir(dir+"/folder", 0o755), os.Symlink("/mounted/later", dir+"/pointer"))
	if err != nil {
		t.Fatal(err)
	}
	inPath := task{Env: []string{"PATH=/nowhere:" + dir}}
	bind := func(source, target string) task {
		return task{Mounts: []swarmnet.Mount{{Type: swarmnet.MountBind, Source: source, Target: target}}}
	}
	secret := func(ref swarmnet.SecretRef) task { return task{Secrets: []swarmnet.SecretRef{ref}} }
	for name, c := range map[string]struct {
		program string
		task    task
		lacks   bool
	}{
		"default PATH":      {"sh", task{}, false},
		"not in PATH":       {"twin", task{}, true},
		"own PATH":          {"twin", inPath, false},
		"replaced PATH":     {"sh", inPath, true},
		"beside the daemon": {filepath.Base(os.Args[0]), inPath, false},
		"not executable":    {"text", inPath, true},
		"directory":         {"folder", inPath, true},
		"link":              {"pointer", inPath, false},
		"working directory": {filepath.Base(dir) + "/twin", task{Dir: filepath.Dir(dir)}, false},
		"below a file":      {"text/twin", task{Dir: dir}, true},
		"bound directory":   {"twin", bind(dir, "/usr/local/bin"), false},
		"bound file":        {"other", bind(dir+"/twin", "/bin/other"), false},
		"bound elsewhere":   {"twin", bind(dir+"/folder", "/bin/folder"), true},
		"template":          {"twin", task{Env: []string{"PATH=/opt/{{.Service.Name}}"}}, false},
		"executable secret": {"twin", secret(swarmnet.SecretRef{Target: "/bin/twin", Mode: 0o555}), false},
		"plain secret":      {"twin", secret(swarmnet.SecretRef{Target: "/run/secrets/twin", Mode: 0o444}), true},
		"secret PATH":       {"twin", secret(swarmnet.SecretRef{Env: "PATH"}), false},
	} {
		c.task.Command = []string{c.program}
		if got := LacksProgram(c.task); got != c.lacks {
			t.Errorf("%s: got %t, want %t", name, got, c.lacks)
		}
	}
}
