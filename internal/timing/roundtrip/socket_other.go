//go:build !linux

package roundtrip

import (
	"net"
	"time"
)

func sampleOf(net.Conn) (sample, bool) { return sample{}, false }

// LimitSilence does nothing, because daemons only run on Linux.
func LimitSilence(net.Conn, time.Duration) {}
