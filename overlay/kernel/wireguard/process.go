package wireguard

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/linux/sched"
)

// Command is the first argument with which the program must call Main.
const Command = "wireguard"

const (
	tunPath   = "/dev/net/tun"
	tunFD     = 3 // in the process
	readyLine = "ready\n"
)

// startProcess creates the TUN device in ns and starts wireguard-go for it. The process has its own session and
// survives the daemon. If the process or the device ends, so does the other.
func (d Device) startProcess(ns *netns.Handle) error {
	f, err := openTUN(ns)
	if err != nil {
		return err
	}
	defer f.Close()
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"swarmnet", Command, d.Socket},
		ExtraFiles: []*os.File{f}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	out, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := netns.Do(d.HostNS, cmd.Start); err != nil {
		return err
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	go cmd.Wait() //nolint:errcheck // the next pass finds the device missing
	if line != readyLine {
		return cmp.Or(err, errors.New(strings.TrimSpace(line)))
	}
	return nil
}

func openTUN(ns *netns.Handle) (f *os.File, err error) {
	req, err := unix.NewIfreq(LinkName)
	if err != nil {
		return nil, err
	}
	req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	err = ns.Do(func() error {
		fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		f = os.NewFile(uintptr(fd), tunPath)
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	})
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", tunPath, err)
	}
	return f, nil
}

// stopProcess kills the process that listens on the control socket, if there is one, and waits for its end.
func (d Device) stopProcess() error {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: d.Socket})
	if err != nil {
		return os.RemoveAll(d.Socket)
	}
	defer c.Close()
	peer, err := rawfd.Peer(c)
	if err != nil {
		return err
	}
	if err := c.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	if peer.Pid > 0 { // otherwise it is in another pid namespace, and ends with its device
		if err := unix.Kill(int(peer.Pid), unix.SIGKILL); err != nil && err != unix.ESRCH {
			return fmt.Errorf("cannot end wireguard-go: %w", err)
		}
		_, _ = io.Copy(io.Discard, c) // any end of the connection will do
	}
	return os.RemoveAll(d.Socket)
}

// Main is the process of wireguard-go. Its argument is the path of the control socket. It returns the exit status.
func Main(args []string, stderr io.Writer) int {
	_ = sched.ResetPriority() // the traffic of workloads must not starve the daemon
	if err := serve(args, stderr); err != nil {
		fmt.Fprintln(stderr, "Error:", err)
		return 1
	}
	return 0
}

func serve(args []string, stderr io.Writer) error {
	if len(args) != 1 {
		return errors.New("only the daemon starts this command: see `swarmnet network create --help` for --encrypted")
	}
	t, _, err := tun.CreateUnmonitoredTUNFromFD(tunFD)
	if err != nil {
		return err
	}
	unix.Umask(0o077) // the socket reveals the private key
	l, err := net.Listen("unix", args[0])
	if err != nil {
		return err
	}
	dev := device.NewDevice(foreignTUN{t}, conn.NewDefaultBind(), device.NewLogger(device.LogLevelSilent, ""))
	if err := dev.Up(); err != nil {
		return err
	}
	go func() {
		defer dev.Close()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go dev.IpcHandle(c)
		}
	}()
	fmt.Fprint(stderr, readyLine)
	<-dev.Wait()
	return nil
}

// foreignTUN is a TUN device in another namespace, where wireguard-go cannot read its MTU. It needs the MTU only to
// limit padding, and model.TunnelMTU leaves room for all of that.
type foreignTUN struct{ tun.Device }

func (foreignTUN) MTU() (int, error) { return device.MaxContentSize, nil }

// Read also returns the further packets that are waiting. The kernel delivers VXLAN packets one by one, and
// wireguard-go encrypts and sends those of one Read together. Half of the buffers stay free for a packet that needs
// segmenting.
func (t foreignTUN) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	for {
		more, err := t.Device.Read(bufs[n:], sizes[n:], offset)
		n += more
		if err != nil || more != 1 || n >= len(bufs)/2 {
			return n, err
		}
		if waiting, _ := unix.Poll([]unix.PollFd{{Fd: tunFD, Events: unix.POLLIN}}, 0); waiting < 1 {
			return n, nil
		}
	}
}
