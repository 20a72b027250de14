// Package interpreter explains why the kernel cannot run a file that exists. The kernel itself only says "no such file
// or directory" or "exec format error".
package interpreter

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
)

// Fault is the reason why a command cannot be run. The zero value means that none is known.
type Fault struct{ Found, Fix string }

// Process has the settings by which a command is found.
type Process struct {
	Root rootdir.Root
	Dir  string
	Env  []string
}

const (
	headBytes = 4096
	// These are limits of the kernel: for the line with #!, and for interpreters that are scripts themselves.
	lineBytes   = 256
	mostScripts = 5
)

// Check returns the fault of a command. A command that is missing has none.
func (p Process) Check(command string) Fault {
	file, _ := p.find(command)
	for range mostScripts {
		head, err := p.Root.Read(file, headBytes)
		if err != nil {
			break
		}
		line, _, _ := strings.Cut(string(head[:min(len(head), lineBytes)]), "\n")
		line, script := strings.CutPrefix(line, "#!")
		if !script {
			return p.checkProgram(file, head)
		}
		args := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' || r == 0 })
		if len(args) == 0 {
			break
		}
		if name := p.missingInterpreter(args); strings.HasSuffix(name, "\r") {
			return Fault{fmt.Sprintf("the script %q has Windows line endings (CRLF)", file),
				"convert it to LF, as with dos2unix"}
		} else if name != "" {
			return Fault{fmt.Sprintf("the interpreter %q of the script %q is missing", name, file),
				"install it, or name another in the script's first line"}
		}
		file = p.absolute(args[0])
	}
	return Fault{}
}

// missingInterpreter returns the word of a line with #! that names a missing program, or "".
func (p Process) missingInterpreter(args []string) string {
	if p.lacks(args[0]) {
		return args[0]
	}
	byEnv := path.Base(args[0]) == "env" && len(args) == 2 && args[1][0] != '-' && !strings.Contains(args[1], "=")
	if !byEnv {
		return ""
	}
	if _, missing := p.find(args[1]); missing {
		return args[1]
	}
	return ""
}

// checkProgram returns the fault of a file that does not begin with #!.
func (p Process) checkProgram(file string, head []byte) Fault {
	program, isELF := parseELF(head)
	switch {
	case bytes.HasPrefix(head, []byte("\ufeff#!")):
		return Fault{fmt.Sprintf("the script %q begins with a byte order mark", file), "save it as UTF-8 without BOM"}
	case !isELF && !bytes.Contains(head, []byte{0}):
		return Fault{fmt.Sprintf("the script %q does not begin with #!", file), "add a first line such as #!/bin/sh"}
	case !isELF:
	case program.foreign() && !program.emulated():
		return Fault{fmt.Sprintf("%q is built for %s, not for this node", file, architectures[program.machine]),
			"build it for the node's architecture"}
	case !program.foreign() && program.loader != "" && p.lacks(program.loader):
		return Fault{fmt.Sprintf("the dynamic loader %q of %q is missing", program.loader, file),
			"link the program statically, or provide the C library (glibc or musl) that it was built for"}
	}
	return Fault{}
}

// find returns the path of a command, or "". missing is set if it certainly does not exist.
func (p Process) find(command string) (file string, missing bool) {
	if strings.Contains(command, "/") {
		return p.absolute(command), p.lacks(command)
	}
	var dirs []string
	for _, variable := range p.Env {
		if value, ok := strings.CutPrefix(variable, "PATH="); ok {
			dirs = strings.Split(value, ":")
		}
	}
	missing = dirs != nil
	for _, dir := range dirs {
		file = p.absolute(path.Join(dir, command))
		st, err := p.Root.Stat(file)
		if err == nil && st.Mode&unix.S_IFMT == unix.S_IFREG && st.Mode&0o111 != 0 {
			return file, false
		}
		missing = missing && errors.Is(err, fs.ErrNotExist)
	}
	return "", missing
}

func (p Process) absolute(file string) string {
	if path.IsAbs(file) {
		return file
	}
	return path.Join(p.Dir, file)
}

func (p Process) lacks(file string) bool {
	_, err := p.Root.Stat(p.absolute(file))
	return errors.Is(err, fs.ErrNotExist)
}
