package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// localCreds add the client's user to each connection of the local socket. They send and receive nothing. Whoever may
// open the socket is an admin.
type localCreds struct {
	credentials.TransportCredentials
	d *daemon
}

func (d *daemon) localCreds() localCreds { return localCreds{insecure.NewCredentials(), d} }

func (c localCreds) Clone() credentials.TransportCredentials { return c }

func (c localCreds) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	from, err := c.d.userOf(conn)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot identify the user of a connection: %w", err)
	}
	return conn, ca.AuthInfo{Peer: ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: true, From: from}}, nil
}

// unsetLoginUID is the login uid of a process outside any login session.
const unsetLoginUID = "4294967295"

// userOf describes the user at the other end of a unix socket. After sudo or su, it also names the user that logged in.
// It adds the task or sandbox in which the client runs.
func (d *daemon) userOf(conn net.Conn) (string, error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return "", errors.New("it is not a unix socket")
	}
	cred, err := rawfd.Peer(socket)
	if err != nil {
		return "", err
	}
	uid := strconv.FormatUint(uint64(cred.Uid), 10)
	text := "uid=" + withUserName(uid)
	login, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid))
	if id := string(login); err == nil && id != uid && id != unsetLoginUID {
		text += " login=" + withUserName(id)
	}
	return text + d.workloadOf(int(cred.Pid)), nil
}

// workloadOf returns " task=NAME" or " sandbox=NAME" for a process that runs in a workload, or "". It waits a moment
// for the agent, because clients in workloads connect as soon as the daemon has started.
func (d *daemon) workloadOf(pid int) string {
	// A process of the host shares both namespaces with the daemon. A container may share the first.
	if sharesNamespace(pid, "pid") && sharesNamespace(pid, "mnt") {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	a, err := d.awaitAgent(ctx)
	if err != nil {
		return ""
	}
	switch t, ok := a.TaskOf(pid); {
	case !ok:
		return ""
	case t.ServiceName == "": // shortly after its start, the agent knows only the id
		return " task=" + string(t.ID)
	case t.Standalone():
		return " sandbox=" + t.Name()
	default:
		return " task=" + t.Name()
	}
}

// sharesNamespace reports whether a process shares that kind of namespace with the daemon. It also returns true if the
// process cannot be examined.
func sharesNamespace(pid int, kind string) bool {
	own, _ := os.Readlink("/proc/self/ns/" + kind)
	its, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
	return err != nil || its == own
}

func withUserName(uid string) string {
	if u, err := user.LookupId(uid); err == nil {
		return uid + "(" + strings.ToValidUTF8(u.Username, "?") + ")"
	}
	return uid
}
