package roundtrip

import (
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// sampleOf reads TCP_INFO (tcp(7)). ok is false if conn is closed, or no TCP connection.
func sampleOf(conn net.Conn) (s sample, ok bool) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return s, false
	}
	var info *unix.TCPInfo
	err := rawfd.Use(tcp, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	if err != nil {
		return s, false
	}
	s.least = time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond
	s.current = time.Duration(info.Rtt+info.Rttvar) * time.Microsecond
	s.sinceData = time.Duration(info.Last_data_recv) * time.Millisecond
	return s, true
}

// LimitSilence makes a TCP connection fail if its data is not acknowledged within d.
func LimitSilence(conn net.Conn, d time.Duration) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = rawfd.Use(tcp, func(fd int) error { // it only fails for a closed connection
			return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
		})
	}
}
