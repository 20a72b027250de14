package kernel

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// resolverSilent reports whether a process's resolver fails to answer a status request, which it never forwards.
func resolverSilent(ctx context.Context, pid int) bool {
	var c net.Conn
	path := fmt.Sprint("/proc/", pid, "/ns/net")
	if netns.Do(path, func() (err error) { c, err = net.Dial("udp", model.ResolverAddr); return err }) != nil {
		return false
	}
	defer c.Close()
	const opcodeStatus = 2
	for began := time.Now(); time.Since(began) < lasting+lag.Grace(); {
		_ = c.SetDeadline(time.Now().Add(lasting / 4))
		_, _ = c.Write([]byte{2: opcodeStatus << 3, 11: 0}) // a rule that drops it makes the write fail
		if _, err := c.Read(make([]byte, 512)); err == nil || !wake.Sleep(ctx, lasting/20) {
			return false
		}
	}
	_, ended := os.Stat(path)
	return ended == nil
}
