package process

import (
	"bufio"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitNeedsNoLibrariesOfTheImage(t *testing.T) {
	shell := exec.Command("/bin/sh", "-c", "echo; read _")
	in, _ := shell.StdinPipe()
	out, _ := shell.StdoutPipe()
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	defer shell.Wait()
	defer in.Close()
	bufio.NewReader(out).ReadString('\n')
	files := librariesOf(fmt.Sprint("/proc/", shell.Process.Pid))
	if len(files) == 0 {
		t.Fatal("the shell has no dynamic linker")
	}
	name := func(file string) string { return strings.Split(filepath.Base(file), ".")[0] }
	listed, err := exec.Command(files[0], "--list", "/bin/sh").Output()
	for line := range strings.Lines(string(listed)) {
		if f := strings.Fields(line); f[1] == "=>" && !strings.Contains(fmt.Sprint(files), name(f[0])) {
			t.Errorf("%s is not among %q", f[0], files)
		}
	}
	if err != nil || !strings.Contains(string(listed), "libc") {
		t.Errorf("%s is no dynamic linker: %s, %v", files[0], listed, err)
	}
}
