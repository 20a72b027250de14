package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// machine describes one run of the emulator.
type machine struct {
	arch                     architecture
	options                  string // for the kernel
	emulator, kernel, initrd string
	memory                   int    // MiB
	accel                    string // "": kvm if possible
	counting                 bool   // the guest's clock counts instructions
	disk                     string // image of the root file system, which stays unchanged; "": none
	status                   string // receives the output of the guest's second serial port
}

// hardwareBoot is the longest time that a guest may take to start with hardware virtualisation. Inside another
// virtual machine, that may be offered and not work.
const hardwareBoot = 20 * time.Second

// run starts the machine, copies its console to standard output, and returns the exit status of its script.
func (m machine) run(ctx context.Context) (int, error) {
	begun := time.Now()
	accel := m.accel
	if accel == "" {
		accel = "tcg"
		if f, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0); err == nil {
			f.Close()
			accel = "kvm"
		}
	}
	err := m.boot(ctx, accel)
	if m.accel == "" && accel == "kvm" && ctx.Err() == nil && !m.up() {
		fmt.Printf("vm: /dev/kvm is here and does not work (%v): booting without it\n", err)
		accel = "tcg"
		err = m.boot(ctx, accel)
	}
	status, done := m.result()
	switch {
	case done:
		fmt.Printf("vm: exit status %d after %v with %s\n", status, time.Since(begun).Round(100*time.Millisecond), accel)
		return status, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return 1, fmt.Errorf("switched off after %v: the script was still running", time.Since(begun).Round(time.Second))
	case err != nil:
		return 1, fmt.Errorf("%s: %w", m.arch.emulator, err)
	}
	return 1, errors.New("the guest ended before its script did")
}

func (m machine) boot(ctx context.Context, accel string) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd := exec.CommandContext(ctx, m.emulator,
		"-machine", m.arch.board, "-accel", accel, "-m", strconv.Itoa(m.memory),
		"-display", "none", "-monitor", "none", "-nic", "none", "-no-reboot",
		"-serial", "stdio", "-chardev", "file,id=status,path="+m.status,
		"-device", m.arch.statusDevice+",chardev=status",
		"-kernel", m.kernel, "-initrd", m.initrd)
	// Without random addresses, the emulator reuses the code that it has translated.
	options := "quiet panic=-1 mitigations=off random.trust_cpu=on nokaslr norandmaps cryptomgr.notests"
	options += fmt.Sprintf(" console=%s status_port=/dev/%s %s", m.arch.console, m.arch.statusPort, m.options)
	if m.counting {
		// An instruction takes a nanosecond, and idle time is skipped.
		cmd.Args = append(cmd.Args, "-cpu", m.arch.countingCPU, "-smp", "1", "-icount", "shift=0,sleep=off")
		options += " " + m.arch.options
	} else {
		cmd.Args = append(cmd.Args, "-cpu", "max", "-smp", "2")
	}
	if m.disk != "" {
		cmd.Args = append(cmd.Args, "-drive", "format=raw,if=virtio,snapshot=on,file="+m.disk)
		options += " disk=/dev/vda"
	}
	cmd.Args = append(cmd.Args, "-append", options)
	cmd.Stdout = os.Stdout
	if accel == "tcg" {
		cmd.Stderr = os.Stderr
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if accel == "kvm" && m.accel == "" {
		watch := time.AfterFunc(hardwareBoot, func() {
			if !m.up() {
				stop()
			}
		})
		defer watch.Stop()
	}
	return cmd.Run()
}

// up reports whether the first process of the guest has started.
func (m machine) up() bool { return len(m.said()) > 0 }

// result returns the exit status of the guest's script once it has ended.
func (m machine) result() (status int, done bool) {
	for _, line := range m.said() {
		if text, ok := strings.CutPrefix(line, "exit "); ok {
			status, err := strconv.Atoi(strings.TrimSpace(text))
			return status, err == nil
		}
	}
	return 0, false
}

// said returns the lines that the guest has written to its second serial port.
func (m machine) said() []string {
	b, err := os.ReadFile(m.status)
	if err != nil {
		return nil
	}
	return slices.Collect(strings.Lines(strings.ReplaceAll(string(b), "\r", "")))
}
