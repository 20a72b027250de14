// Command vm runs a script on Debian's kernel in a small virtual machine. So tests can use features that the kernel
// of this machine may lack (IPVS, WireGuard, netem). It needs no privileges except to install a missing emulator. It
// stores downloads below -cache.
//
//	go run ./e2e/vm -files DIR SCRIPT
//
// The guest's sh runs SCRIPT as root, in the directory with the files of DIR, with no other processes. The command
// prints the output of the script while it runs, and exits with its status.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

func main() {
	runtime.LockOSThread() // the emulator is killed when the thread that started it ends
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	status, err := run(ctx, os.Args[1:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "vm: %v\n", err)
		status = max(status, 1)
	}
	os.Exit(status)
}

func run(ctx context.Context, args []string) (int, error) {
	fl := flag.NewFlagSet("vm", flag.ContinueOnError)
	cache := fl.String("cache", ".cache/vm", "where downloads are kept")
	files := fl.String("files", "", "directory whose files are put into the guest's /test")
	disk := fl.String("disk", "", "root file system from disk.sh, whose bash runs the script (default: only busybox)")
	timeout := fl.Duration("timeout", 10*time.Minute, "when the machine is switched off at the latest")
	accel := fl.String("accel", "", "kvm or tcg (default: kvm where /dev/kvm can be opened)")
	counting := fl.Bool("icount", false, "one CPU whose clock counts instructions, so that a busy host fails no test")
	memory := fl.Int("memory", 3072, "the guest's memory, MiB")
	archName := fl.String("arch", "amd64", "amd64, or arm64 with a -cache from kernel.sh")
	options := fl.String("append", "", "more options for the kernel")
	fetch := fl.Bool("fetch", false, "only get the emulator, and the kernel into CACHE/root")
	if err := fl.Parse(args); err != nil {
		return 2, err
	}
	if fl.NArg() != 1 && !*fetch {
		return 2, errors.New("which script to run? (vm [flags] SCRIPT)")
	}
	arch, ok := architectures[*archName]
	if !ok {
		return 2, fmt.Errorf("-arch %q: expected amd64 or arm64", *archName)
	}
	if _, err := findKernel(*cache); err != nil && *archName != "amd64" {
		return 1, fmt.Errorf("%w: unpack one with kernel.sh", err)
	}
	emulator, err := findEmulator(ctx, arch)
	if err != nil {
		return 1, err
	}
	k, err := fetchKernel(ctx, *cache)
	if err != nil {
		return 1, err
	}
	if *fetch {
		return 0, nil
	}
	work, err := os.MkdirTemp("", "swarmnet-vm-")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(work)
	initrd := filepath.Join(work, "initrd")
	if err := writeInitramfs(initrd, k, fl.Arg(0), *files); err != nil {
		return 1, fmt.Errorf("cannot build the guest's file system: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, *timeout)
	defer cancel()
	m := machine{emulator: emulator, kernel: k.image, initrd: initrd, memory: *memory, accel: *accel, status: filepath.Join(work, "status")}
	m.disk = *disk
	m.arch = arch
	m.options = *options
	if *counting {
		m.counting, m.accel = true, "tcg"
	}
	return m.run(ctx)
}
