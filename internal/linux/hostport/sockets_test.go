package hostport

import (
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func closeLater(t *testing.T, c io.Closer, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
}

func TestKernelDiagAgreesWithProc(t *testing.T) {
	addrs := []string{"127.0.0.1:0", "[::1]:0", ":0"}
	for i, addr := range addrs {
		tcp, err := net.Listen("tcp", addr)
		closeLater(t, tcp, err)
		udp, err := net.ListenPacket("udp", addr)
		closeLater(t, udp, err)
		if i > 0 {
			continue
		}
		for _, server := range []net.Addr{tcp.Addr(), udp.LocalAddr()} { // sockets with a peer do not count
			client, err := net.Dial(server.Network(), server.String())
			closeLater(t, client, err)
		}
		waiting := slices.Collect(maps.Values(Unaccepted(os.Getpid())))
		if want := []uint16{tcp.Addr().(*net.TCPAddr).AddrPort().Port()}; !slices.Equal(waiting, want) {
			t.Errorf("connections wait at %v, want %v", waiting, want)
		}
	}
	sorted := func(all []socket) []socket {
		return slices.SortedFunc(slices.Values(all), func(a, b socket) int { return strings.Compare(a.inode, b.inode) })
	}
	t.Cleanup(noModule.Clear)
	for _, proto := range []model.Protocol{model.TCP, model.UDP} {
		diag, err := fromDiag("self", proto)
		noModule.Store(proto, true)
		proc := sockets("self", proto)
		if len(proc) != len(addrs) {
			t.Errorf("%s: without sock_diag, the sockets are %+v", proto, proc)
		}
		if errors.Is(err, errors.ErrUnsupported) {
			t.Logf("this kernel has no sock_diag for %s", proto)
		} else if err != nil || !slices.Equal(sorted(diag), sorted(proc)) {
			t.Errorf("%s: sock_diag has %+v, %v; /proc has %+v", proto, diag, err, proc)
		}
	}
}
