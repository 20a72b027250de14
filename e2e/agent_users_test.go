package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// mainCases are the tests that must pass for every user. A lab of an ordinary user has everything that a lab of root
// has.
const mainCases = "^TestE2E(PublishedPort|NamesAndVIP|UDP|NodeDies|SandboxesOutliveDaemon|PortCommand|RunAttached)$"

// With the arguments runAsArg CAPABILITIES PROGRAM [ARG…], the test binary runs a program without some capabilities.
const runAsArg = "run-without"

// TestE2EMainCasesAsOthers runs the main cases as other users. Users other than root need user namespaces, and so
// does a root without some capabilities, as in a container. If the tests run as an ordinary user, all of them cover
// that case.
func TestE2EMainCasesAsOthers(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("all tests run as an ordinary user already")
	}
	full := alsoSlow()
	for _, who := range []struct {
		name    string
		uid     uint32
		without string
		long    bool
	}{
		{name: "uid 1000", uid: 1000},
		{name: "nobody", uid: 65534, long: true},
		{name: "root in a container", without: "container", long: true},
		{name: "root without capabilities", without: "all", long: true},
	} {
		t.Run(who.name, func(t *testing.T) {
			t.Parallel()
			if who.long && !full {
				t.Skip("long: make e2e SUITE=slow runs it")
			}
			dir, err := os.MkdirTemp("/tmp", "swarmnet-user-")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(dir) })
			tests, program := filepath.Join(dir, "e2e.test"), filepath.Join(dir, "swarmnet")
			self, err := os.Executable()
			noError(t, err)
			noError(t, errors.Join(copyProgram(self, tests), copyProgram(binary, program),
				os.Chown(dir, int(who.uid), int(who.uid))))
			argv := []string{tests, "-test.v", "-test.run", mainCases}
			if !full {
				argv = append(argv, "-test.short", "-test.parallel=2") // beside the other quick tests
			}
			if who.without != "" {
				argv = append([]string{tests, runAsArg, who.without}, argv...)
			}
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			cmd.Dir = "/"
			cmd.Env = append(os.Environ(), "SWARMNET_BIN="+program, "HOME="+dir)
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: who.uid, Gid: who.uid}}
			out, err := cmd.CombinedOutput()
			if err != nil || strings.Contains(string(out), "--- SKIP") || !strings.Contains(string(out), "--- PASS") {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// copyProgram copies in another process. If this one had the copy open for writing, so would a child that another test
// is starting, and the copy could not be run meanwhile (ETXTBSY).
func copyProgram(from, to string) error {
	if out, err := exec.Command("install", "-m", "755", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}

// runWithout replaces this process by a program that lacks some capabilities and cannot regain them: all, or those
// that containers lack by default.
func runWithout(args []string) error {
	kept := map[int]bool{}
	if args[0] == "container" {
		for _, c := range []int{unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FSETID, unix.CAP_FOWNER, unix.CAP_MKNOD, unix.CAP_NET_RAW, unix.CAP_SETGID, unix.CAP_SETUID,
			unix.CAP_SETFCAP, unix.CAP_SETPCAP, unix.CAP_NET_BIND_SERVICE, unix.CAP_SYS_CHROOT, unix.CAP_KILL, unix.CAP_AUDIT_WRITE} {
			kept[c] = true
		}
	}
	runtime.LockOSThread()
	for c := range unix.CAP_LAST_CAP + 1 {
		if kept[c] {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, uintptr(c), 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL: an older kernel does not know this capability
			return fmt.Errorf("cannot drop capability %d: %w", c, err)
		}
	}
	return syscall.Exec(args[1], args[1:], os.Environ())
}
