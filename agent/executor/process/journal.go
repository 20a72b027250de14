package process

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// journalSocket is the socket for https://systemd.io/JOURNAL_NATIVE_PROTOCOL, relative to /run.
const journalSocket = "systemd/journal/socket"

// journal is the logTarget that sends each record to journald. It waits for a journald that is stalled or absent.
type journal struct {
	life   context.Context
	end    context.CancelFunc
	run    *os.File // /run, which the workload's mounts may hide
	socket string
	fields []byte // of every entry
}

func openJournal(from executor.Source) *journal {
	j := &journal{fields: journalFields(from)}
	j.life, j.end = context.WithCancel(context.Background())
	j.run, _ = os.Open("/run") // without it, journald is absent
	j.socket = fmt.Sprintf("/proc/self/fd/%d/%s", j.run.Fd(), journalSocket)
	return j
}

func (j *journal) close() {
	j.end()
	j.run.Close()
}

// journalFields returns the fields that describe a workload. CONTAINER_NAME is as in Docker's journald driver.
func journalFields(from executor.Source) (b []byte) {
	add := func(name, value string) {
		if value != "" {
			b = appendField(b, name, []byte(value))
		}
	}
	add("SYSLOG_IDENTIFIER", cmp.Or(from.Service, from.Name))
	add("CONTAINER_NAME", from.Name)
	add("SWARMNET_TASK", from.Name)
	add("SWARMNET_TASK_ID", string(from.ID))
	add("SWARMNET_SERVICE", from.Service)
	add("SWARMNET_STACK", from.Stack)
	if from.Slot != 0 {
		add("SWARMNET_SLOT", fmt.Sprint(from.Slot))
	}
	return b
}

// appendField uses the binary form, in which no value can pass for another field.
func appendField(b []byte, name string, value []byte) []byte {
	b = append(append(b, name...), '\n')
	b = binary.LittleEndian.AppendUint64(b, uint64(len(value)))
	return append(append(b, value...), '\n')
}

func (j *journal) appendEntry(b, record []byte) []byte {
	line, _ := parseRecord(record)
	b = append(b, j.fields...)
	if line.Stderr {
		b = append(b, "PRIORITY=3\nSWARMNET_STREAM=stderr\n"...)
	} else {
		b = append(b, "PRIORITY=6\nSWARMNET_STREAM=stdout\n"...)
	}
	text, complete := bytes.CutSuffix(line.Data, []byte{'\n'})
	if complete {
		text = bytes.TrimSuffix(text, []byte{'\r'}) // of a terminal; journalctl would show the line as binary data
	} else {
		b = append(b, "CONTAINER_PARTIAL_MESSAGE=true\n"...)
	}
	return appendField(b, "MESSAGE", text)
}

func (j *journal) put(records []byte, _ bool) (sent int, err error) {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		n, err := j.send(records[sent:])
		sent += n
		if err == nil || errors.Is(err, syscall.EMSGSIZE) || !wake.Sleep(j.life, pause) {
			return sent, err
		}
	}
}

// send connects for each batch, because a restarted journald may have a new socket.
func (j *journal) send(records []byte) (sent int, err error) {
	conn, err := new(net.Dialer).DialContext(j.life, "unixgram", j.socket)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(j.life, func() { conn.Close() })()
	var entry []byte
	for record := range bytes.Lines(records) {
		entry = j.appendEntry(entry[:0], record)
		if _, err := conn.Write(entry); err != nil {
			return sent, err
		}
		sent += len(record)
	}
	return sent, nil
}
