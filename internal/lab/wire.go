package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// request is a request to the supervisor or to a node's pid 1. Each sequenced packet (unix(7)) contains one message.
type request struct {
	Op   string
	Node string `json:",omitempty"`
	// For cut-pair and heal-pair:
	Peer string `json:",omitempty"`
	// For exec:
	Argv []string `json:",omitempty"`
	Env  []string `json:",omitempty"`
	Dir  string   `json:",omitempty"`
	// For signal, signal-all and daemon-stop:
	Signal syscall.Signal `json:",omitempty"`
	// For daemon-start, and the nodes of neighbours:
	Args   []string `json:",omitempty"`
	Binary string   `json:",omitempty"` // empty: that of the lab
	// For narrow: the maximum packet size in octets.
	MTU int `json:",omitempty"`
	// For slow:
	Line Line `json:",omitzero"`
}

// reply is the reply to a request.
type reply struct {
	Err string `json:",omitempty"`
	// Code is the exit status of exec if Err is set.
	Code   int          `json:",omitempty"`
	PID    int          `json:",omitempty"`
	Exited bool         `json:",omitempty"`
	Nodes  []NodeStatus `json:",omitempty"`
	Daemon DaemonStatus `json:",omitzero"`
}

// NodeStatus is the state of a node.
type NodeStatus struct {
	Name   string
	On     bool // it is powered on
	Cut    bool // its underlay link is cut
	Daemon DaemonStatus
	// CutFrom names the nodes with which it exchanges no packets, separated by commas: see CutPair.
	CutFrom string `json:",omitempty"`
	// Disk is set if it has a disk of its own: see Config.Disks.
	Disk bool `json:",omitempty"`
}

// DaemonStatus is the state of a node's daemon.
type DaemonStatus struct {
	PID  int    `json:",omitempty"` // 0: it is not running
	Last string `json:",omitempty"` // how it ended
}

const maxMessage = 160 << 10 // octets; below the default send buffer of a unix socket

// channel is a connection between client and server.
type channel struct{ conn *net.UnixConn }

func dial(socket string) (channel, error) {
	conn, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: socket, Net: "unixpacket"})
	return channel{conn}, err
}

func listen(socket string) (*net.UnixListener, error) {
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return net.ListenUnix("unixpacket", &net.UnixAddr{Name: socket, Net: "unixpacket"})
}

func (c channel) send(m any, files ...*os.File) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if len(b) > maxMessage {
		return fmt.Errorf("command and environment are %d bytes long: %d is the most that the lab can pass on", len(b), maxMessage)
	}
	_, _, err = c.conn.WriteMsgUnix(b, rawfd.Rights(files), nil)
	return err
}

func (c channel) receive(m any) ([]*os.File, error) { return rawfd.Receive(c.conn, m, maxMessage) }

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// ask sends a request and waits for the reply.
func ask(socket string, q request, timeout time.Duration) (reply, error) {
	c, err := dial(socket)
	if err != nil {
		return reply{}, err
	}
	defer c.conn.Close()
	if err := c.conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return reply{}, err
	}
	if err := c.send(q); err != nil {
		return reply{}, err
	}
	var r reply
	if _, err := c.receive(&r); err != nil {
		return reply{}, fmt.Errorf("%s: no answer: %w", q.Op, err)
	}
	if r.Err != "" {
		return r, errors.New(r.Err)
	}
	return r, nil
}

func supervisorSocket(dir string) string    { return filepath.Join(dir, "lab.sock") }
func nodeDir(dir, node string) string       { return filepath.Join(dir, node) }
func nodeSocket(dir, node string) string    { return filepath.Join(dir, node, "init.sock") }
func daemonLogPath(dir, node string) string { return filepath.Join(dir, node, "daemon.log") }
