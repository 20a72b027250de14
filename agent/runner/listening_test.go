package runner

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

func TestListensSeesSocketsOfAProcess(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", "[::1]:0")
	if err != nil {
		if u, err = net.ListenPacket("udp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	defer u.Close()
	tcp, udp := uint16(l.Addr().(*net.TCPAddr).Port), uint16(u.LocalAddr().(*net.UDPAddr).Port)
	ports := []model.PortSpec{{Protocol: model.TCP, Target: tcp}, {Protocol: model.UDP, Target: udp}}
	if !listensOnAll(os.Getpid(), ports) {
		t.Errorf("the sockets on tcp %d and udp %d are not seen", tcp, udp)
	}
	l.Close()
	if listensOnAll(os.Getpid(), ports) {
		t.Errorf("tcp %d is still seen after it was closed", tcp)
	}
	if hostport.Ports(-1, model.TCP)[tcp] {
		t.Error("a process that is gone is given connections")
	}
}

func TestTaskDoesNotWaitForEverForAnExposedPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // loopback does not count
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	image := &executor.ImageSettings{Exposed: []uint16{uint16(l.Addr().(*net.TCPAddr).Port)}}
	want := desired.Task{Task: model.Task{Service: "s"}}
	want.Sandbox.Interfaces = []overlay.Interface{{VNI: 4097}}
	for age, waits := range map[time.Duration]bool{-time.Hour: true, containerListenTimeout: false} {
		w := executor.Status{Phase: executor.Running, PID: os.Getpid(), StartedAt: time.Now().Add(-age), Image: image}
		if newRunner(New(Config{}), "t").awaitsListening(want, w) != waits {
			t.Errorf("after %v, it waits: %t", age, !waits)
		}
	}
}
