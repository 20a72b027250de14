package audit

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
)

func config(t *testing.T) Config {
	return Config{PositionFile: filepath.Join(t.TempDir(), "position"), Logger: slog.New(slog.DiscardHandler)}
}

func TestEveryRecordIsWrittenOrCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		var room atomic.Bool
		cfg := config(t)
		l := start(cfg, func(lines []byte) (int, error) {
			if !room.Load() {
				return 0, syscall.ENOSPC
			}
			return out.Write(lines)
		})
		for range 20 {
			l.Add(Record{Detail: strings.Repeat("x", maxWaiting/16)})
		}
		l.SetPosition(Position{Revision: 20})
		time.Sleep(time.Minute)
		if p := loadPosition(cfg.PositionFile); l.Err() == nil || p.Revision != 0 {
			t.Errorf("on a full disk: error %v, position %v", l.Err(), p)
		}
		room.Store(true)
		time.Sleep(time.Minute)
		if p := loadPosition(cfg.PositionFile); l.Err() != nil || p.Revision != 20 {
			t.Errorf("with room: error %v, position %v", l.Err(), p)
		}
		l.Close()
		if n := strings.Count(out.String(), "\n"); n != 17 || !strings.Contains(out.String(), `"4 records are missing`) {
			t.Errorf("%d lines, want 16 and a gap of 4", n)
		}
	})
}

func TestRefusalsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := start(config(t), out.Write)
		for range 2 {
			for range maxRefusals + 100 {
				l.Calls()(rpcauth.Call{Err: status.Error(codes.Unauthenticated, "no")})
			}
			l.Calls()(rpcauth.Call{})
			time.Sleep(2 * refusalPeriod)
		}
		l.Close()
		for text, want := range map[string]int{"Unauthenticated": 2 * maxRefusals, `"100 further`: 2, `"OK"`: 2} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%d times %s, want %d", got, text, want)
			}
		}
	})
}

func TestHalfALineDoesNotSpoilTheNext(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(path, []byte(`{"Ti`), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := appendToFile(path, []byte("{}\n"))
	if got, _ := os.ReadFile(path); err != nil || string(got) != "{\"Ti\n{}\n" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestSyslogGetsAMessageForEachRecord(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	lines := []byte("{0}\n{1}\n")
	if n, err := sendToSyslog("log", lines); n != 0 || err == nil {
		t.Errorf("without a daemon: %d, %v", n, err)
	}
	daemon, err := net.ListenPacket("unixgram", "log")
	if err != nil {
		t.Fatal(err)
	}
	defer daemon.Close()
	if n, err := sendToSyslog("log", lines); n != len(lines) || err != nil {
		t.Fatal(n, err)
	}
	for i := range 2 {
		b := make([]byte, 100)
		n, _, err := daemon.ReadFrom(b)
		if ok, _ := regexp.Match(fmt.Sprintf(`^<86>.{15} swarmnet-audit\[\d+]: \{%d}\n$`, i), b[:n]); !ok {
			t.Errorf("%q, %v", b[:n], err)
		}
	}
}
