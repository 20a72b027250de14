package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/swarmnet/swarmnet/ca"
)

// localCreds add the client's user to each connection of the local socket. They send and receive nothing.
type localCreds struct {
	credentials.TransportCredentials
}

func newLocalCreds() localCreds { return localCreds{insecure.NewCredentials()} }

func (c localCreds) Clone() credentials.TransportCredentials { return c }

func (localCreds) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	from, err := userOf(conn)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot identify the user of a connection: %w", err)
	}
	return conn, ca.AuthInfo{Peer: ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: true, From: from}}, nil
}

// noLogin is the login uid of a process outside any login session.
const noLogin = "4294967295"

// userOf describes the user at the other end of a unix socket. After sudo or su, it also names the user that logged in.
func userOf(conn net.Conn) (string, error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return "", errors.New("it is not a unix socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return "", err
	}
	var cred *unix.Ucred
	closed := raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err := errors.Join(closed, err); err != nil {
		return "", err
	}
	uid := strconv.FormatUint(uint64(cred.Uid), 10)
	text := "uid=" + withUserName(uid)
	login, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid))
	if id := string(login); err == nil && id != uid && id != noLogin {
		text += " login=" + withUserName(id)
	}
	return text, nil
}

func withUserName(uid string) string {
	if u, err := user.LookupId(uid); err == nil {
		return uid + "(" + strings.ToValidUTF8(u.Username, "?") + ")"
	}
	return uid
}
