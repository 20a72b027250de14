package roundtrip

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
)

type closable struct {
	net.Conn
	closed bool
}

func (c *closable) Close() error { c.closed = true; return nil }

func TestAnUnansweredPingClosesTheConnectionAfterTheGrace(t *testing.T) {
	for _, grace := range []time.Duration{0, lag.MaxGrace} {
		synctest.Test(t, func(t *testing.T) {
			if grace > 0 {
				defer lag.Start().Stop()
			}
			conn := &closable{}
			m := Meter{conns: []watched{{conn: conn, silence: Silence}}}
			lastData := time.Now()
			for !conn.closed && time.Since(lastData) < time.Hour {
				time.Sleep(measureEvery)
				m.enforce(func(net.Conn) (sample, bool) { return sample{sinceData: time.Since(lastData)}, true })
			}
			if got, want := time.Since(lastData), PingAfter+lanSilence+grace; got != want {
				t.Errorf("closed after %v of virtual time, want %v", got, want)
			}
		})
	}
}
