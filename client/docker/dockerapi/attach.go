package dockerapi

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) attachContainer(api nodeAPI, b box) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	t := talk{output: c.outputOf(b), cancel: cancel, stdin: c.flag("stdin") && b.Spec.Task.Stdin}
	// Only a client that attaches before the start owns the standard input.
	t.keepInput = b.State == model.SandboxRunning
	keys, err := detachKeys(c.query("detachKeys"))
	var logs pb.Local_LogsClient
	if err == nil && (c.flag("logs") || !c.flag("stream")) {
		logs, err = accepted(api.Logs(c.ctx, &pb.LogsRequest{Task: string(b.ID)}))
	}
	if err == nil && c.flag("stream") {
		t.stream, err = openTalk(ctx, api.Attach, &pb.ExecStart{Ref: string(b.ID), Interactive: t.stdin, Await: true})
	}
	if err != nil {
		return err
	}
	delivered := sync.OnceFunc(c.attached.begin(b.ID))
	defer delivered()
	conn, in, err := c.hijack(t.contentType(c.minor))
	if err != nil {
		return err
	}
	defer hangUp(conn)
	defer context.AfterFunc(c.ctx, func() { conn.Close() })()
	t.w = conn
	if c.flag("logs") && t.copyLogs(logs, false, false) != nil || t.stream == nil {
		return nil
	}
	t.run(ctx, in, keys)
	delivered() // hangUp waits for the client, which may wait for the status
	return nil
}

// resizeContainer attaches for a moment, because the daemon then sets the size.
func (c *call) resizeContainer(api nodeAPI, b box) error {
	size, err := c.windowSize()
	if err = cmp.Or(err, b.mustRun()); err != nil {
		return err
	}
	if _, err := openTalk(c.ctx, api.Attach, &pb.ExecStart{Ref: string(b.ID), Size: size}); err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}

func (c *call) windowSize() (*pb.WindowSize, error) {
	rows, err := strconv.ParseUint(c.query("h"), 10, 16)
	columns, err2 := strconv.ParseUint(c.query("w"), 10, 16)
	if err != nil || err2 != nil {
		return nil, invalid("h and w must be numbers from 0 to 65535")
	}
	return &pb.WindowSize{Rows: uint32(rows), Columns: uint32(columns)}, nil
}

// hijack answers, and takes the connection over. in has all that the client sends after its request.
func (c *call) hijack(contentType string) (conn net.Conn, in io.Reader, err error) {
	conn, buffered, err := http.NewResponseController(c.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	c.begun = true
	head := "200 OK"
	if c.req.Header.Get("Upgrade") != "" {
		head = "101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp"
	}
	_, _ = fmt.Fprintf(conn, "HTTP/1.1 %s\r\nContent-Type: %s\r\n\r\n", head, contentType) // later writes fail, too
	awaitRead(conn)
	return conn, io.MultiReader(io.LimitReader(buffered, int64(buffered.Reader.Buffered())), conn), nil
}

// awaitRead waits for a few seconds at most until the client has read all that was written. docker-py loses output that
// it reads together with the headers. TLS keeps the two apart by itself.
func awaitRead(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := socket.SyscallConn()
	for pause := 50 * time.Microsecond; err == nil && pause < 2*time.Second; pause *= 2 {
		unread := 0
		err = raw.Control(func(fd uintptr) { unread = unreadBytes(fd) })
		if unread == 0 {
			return
		}
		time.Sleep(pause)
	}
}

// hangUp ends the output, and gives the client time to close first. A close with unread input would reset the
// connection, and the client could lose the last output.
func hangUp(conn net.Conn) {
	if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
		_, _ = io.Copy(io.Discard, conn)
	}
	conn.Close()
}
