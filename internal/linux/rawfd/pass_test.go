package rawfd

import (
	"net"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// The kernel's race is narrow, so it needs many connections, and shows only in some runs.
func TestReceiveGetsTheLastMessageBeforeTheEnd(t *testing.T) {
	testenv.Heavy(t)
	peers := make(chan int, 1)
	defer close(peers)
	go func() {
		for fd := range peers {
			unix.Write(fd, []byte("1"))
			unix.Close(fd)
		}
	}()
	for i := range 30_000 {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		file := os.NewFile(uintptr(pair[0]), "reader")
		conn, err := net.FileConn(file)
		file.Close()
		if err != nil {
			t.Fatal(err)
		}
		peers <- pair[1]
		_, err = Receive(conn.(*net.UnixConn), new(int), 8)
		conn.Close()
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
}
