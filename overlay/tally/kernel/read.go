package kernel

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

var protocols = map[byte]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp", unix.IPPROTO_SCTP: "sctp"}

// Read returns the counters of the sandbox at path, or of the host if path is empty. After an error, it returns those
// that it has read.
//
// It deletes the counters without a connection since idle, and returns their ids. If the kernel let them expire, a new
// counter could not be told from the old one.
func Read(clocks *nft.Clocks, path string, idle time.Time) (out []tally.Counter, deleted []string, err error) {
	tables := []string{tableName, "swarmnet_policy", "swarmnet_vip"}
	if path == "" {
		tables = []string{"swarmnet_ingress"}
	} else if !netns.Exists(path) { // it is being created or deleted
		return nil, nil, nil
	}
	counts := func(set string) bool { _, ok := placeOf(set); return ok }
	err = with(clocks, path, func(c *nft.Conn) error {
		for _, table := range tables {
			list, handle, err := c.Counters(nft.INet, table, counts)
			if err != nil {
				return err
			}
			if handle == 0 {
				continue
			}
			packets, ruleHandle, err := c.RuleCounter(nft.INet, table, lost)
			if err != nil {
				return err
			}
			if packets > 0 { // it has no time of its own, and is never deleted
				id := fmt.Sprint(handle, lost, ruleHandle)
				out = append(out, tally.Counter{ID: id, Count: packets, Place: tally.Lost, Last: time.Now()})
			}
			var old []nft.Counter
			var ids []string
			for _, e := range list {
				counter := parse(e, handle)
				out = append(out, counter)
				if counter.Last.Before(idle) {
					old, ids = append(old, e), append(ids, counter.ID)
				}
			}
			n, err := c.DeleteCounters(nft.INet, table, old)
			deleted = append(deleted, ids[:n]...)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return out, deleted, err
}

func placeOf(set string) (tally.Place, bool) {
	p, ok := places[strings.TrimRight(strings.TrimSuffix(set, rest), "46")]
	return p, ok
}

// parse accepts any key, because a workload with NET_ADMIN can replace the sets.
func parse(e nft.Counter, table uint64) tally.Counter {
	c := tally.Counter{ID: strconv.FormatUint(table, 10) + e.Set + e.Key, Count: e.Packets, Place: tally.Lost}
	c.Last = e.Expires.Add(-tally.Window)
	key := []byte(e.Key)
	if len(key) < 8 || protocols[key[0]] == "" {
		return c
	}
	c.Place, _ = placeOf(e.Set)
	c.Protocol, c.Port, key = protocols[key[0]], binary.BigEndian.Uint16(key[4:]), key[8:]
	if c.Place == tally.EmptyPort {
		c.Local, _ = netip.AddrFromSlice(key[len(key)/2:])
		key = key[:len(key)/2]
	}
	c.Peer, _ = netip.AddrFromSlice(key)
	return c
}
