package e2e

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// With the arguments peerArg DIR NAME PORT, the test program is a server with a graceful shutdown:
//
//   - It answers each line and datagram on heldPorts from PORT on with an id, followed by the request. The id is NAME,
//     a dot and a random text.
//   - The line "call" also makes it send the datagram "ID call" to each UDP client so far.
//   - After the line streamRequest, it writes long lines to that connection until it ends.
//   - At SIGTERM it creates DIR/NAME.signalled, and serves until DIR/NAME.exit exists. Its last line is "bye".
//   - It opens connections for the test, so that the test can be a client in any namespace: see dialThrough.
const peerArg = "swarmnet-test-peer"

// heldPorts allows a target for each published port, because IPVS leaves ports with a common target to nftables.
const heldPorts = 3

const streamRequest = "stream"

type heldPeer struct {
	id      string
	conns   sync.Map // each net.Conn
	callers sync.Map // the UDP socket, by the address of its client
}

func peerMain(dir, name, firstPort string) error {
	first, err := strconv.Atoi(firstPort)
	if err != nil {
		return err
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	p := &heldPeer{id: name + "." + rand.Text()}
	for port := first; port < first+heldPorts; port++ {
		listener, err := net.Listen("tcp", fmt.Sprint(":", port))
		if err != nil {
			return err
		}
		socket, err := net.ListenUDP("udp", &net.UDPAddr{Port: port})
		if err != nil {
			return err
		}
		go acceptAll(listener, p.answerLines)
		go p.answerDatagrams(socket)
	}
	// A successor finds the socket taken, and nobody dials through it.
	if requests, err := net.Listen("unix", filepath.Join(dir, name)); err == nil {
		go acceptAll(requests, dialForTest)
	}
	<-stop
	if err := os.WriteFile(filepath.Join(dir, name+".signalled"), nil, 0o644); err != nil {
		return err
	}
	exit := filepath.Join(dir, name+".exit")
	for _, err := os.Stat(exit); err != nil; _, err = os.Stat(exit) {
		time.Sleep(50 * time.Millisecond)
	}
	for conn := range p.conns.Range {
		fmt.Fprintln(conn.(net.Conn), "bye")
	}
	return nil
}

func acceptAll(listener net.Listener, serve func(net.Conn)) {
	for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
		go func() {
			defer conn.Close()
			serve(conn)
		}()
	}
}

func (p *heldPeer) answerLines(conn net.Conn) {
	p.conns.Store(conn, true)
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		if lines.Text() == streamRequest {
			writeStream(conn)
			return
		}
		if lines.Text() == "call" {
			for client, socket := range p.callers.Range {
				to, _ := net.ResolveUDPAddr("udp", client.(string))
				_, _ = socket.(*net.UDPConn).WriteTo([]byte(p.id+" call\n"), to) // the test waits for it
			}
		}
		fmt.Fprintln(conn, p.id, lines.Text())
	}
}

// writeStream writes lines that each fill several packets of any MTU.
func writeStream(conn net.Conn) {
	line := strings.Repeat(secretWord, 400) + "\n"
	for range time.Tick(40 * time.Millisecond) {
		if _, err := io.WriteString(conn, line); err != nil {
			return
		}
	}
}

func (p *heldPeer) answerDatagrams(socket *net.UDPConn) {
	buf := make([]byte, 100)
	for n, client, err := socket.ReadFrom(buf); err == nil; n, client, err = socket.ReadFrom(buf) {
		p.callers.Store(client.String(), socket)
		_, _ = socket.WriteTo(fmt.Appendf(nil, "%s %s", p.id, buf[:n]), client) // the client asks again
	}
}

// dialForTest reads a network and an address. It replies with the connected socket, or with an error.
func dialForTest(test net.Conn) {
	var network, addr string
	if _, err := fmt.Fscanln(test, &network, &addr); err != nil {
		return
	}
	conn, err := (&net.Dialer{Timeout: askTimeout, KeepAlive: -1}).Dial(network, addr)
	if err != nil {
		fmt.Fprint(test, err)
		return
	}
	defer conn.Close()
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			_, _, _ = test.(*net.UnixConn).WriteMsgUnix([]byte("ok"), unix.UnixRights(int(fd)), nil) // the test sees EOF
		})
	}
	if err != nil {
		fmt.Fprint(test, err)
	}
}

// dialThrough returns a connection from the network namespace of the peer with a socket at path.
func dialThrough(path, network, addr string) (net.Conn, error) {
	peer, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	defer peer.Close()
	fmt.Fprintln(peer, network, addr)
	text, control := make([]byte, 1000), make([]byte, unix.CmsgSpace(4))
	n, controlLen, _, _, err := peer.ReadMsgUnix(text, control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:controlLen])
	if err != nil || len(messages) == 0 {
		return nil, errors.Join(err, errors.New(string(text[:n])))
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fds[0]), addr)
	defer file.Close()
	return net.FileConn(file)
}

// heldConn is a TCP connection or a UDP flow to a heldPeer.
type heldConn struct {
	net.Conn
	lines *bufio.Reader
}

// ask sends a request, and returns the id of the peer that answers it.
func (c heldConn) ask(request string) (id string, err error) {
	if _, err := io.WriteString(c, request+"\n"); err != nil {
		return "", err
	}
	return c.await(request)
}

// await returns the id in the answer to a request. It skips the answers to earlier ones.
func (c heldConn) await(request string) (id string, err error) {
	if err := c.SetReadDeadline(time.Now().Add(askTimeout)); err != nil {
		return "", err
	}
	for {
		line, err := c.lines.ReadString('\n')
		if id, found := strings.CutSuffix(line, " "+request+"\n"); found || err != nil {
			return id, err
		}
	}
}

// expireArg makes the test program delete the conntrack entries of UDP in all namespaces of its node. A pause of two
// minutes does the same, and IPVS remembers the flows through both.
const expireArg = "swarmnet-test-expire-udp"

func expireMain() error {
	namespaces, err := filepath.Glob("/run/swarmnet/netns/*")
	if err != nil {
		return err
	}
	for _, path := range append(namespaces, "/proc/self/ns/net") {
		conn, err := nl.Open(path)
		if err != nil {
			return err
		}
		_, err = conn.DeleteFlows(func(f nl.Flow) bool { return f.Proto == unix.IPPROTO_UDP })
		conn.Close()
		if err != nil {
			return err
		}
	}
	return nil
}
