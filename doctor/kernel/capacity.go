package kernel

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
)

// bridgePorts is the most ports of a bridge: BR_MAX_PORTS, less the number 0.
const bridgePorts = 1023

// capacity returns the use of the kernel's limits. fabric is nil if there is none. A number that cannot be read is 0.
func capacity(host, fabric *nl.Conn) (c doctor.Capacity) {
	setting := func(key string) int {
		text, _ := host.GetSysctl(key)
		n, _ := strconv.Atoi(text)
		return n
	}
	threads, _ := procfs.PIDs()
	c.PIDs = doctor.Use{Used: int(threads), Limit: setting("kernel/pid_max")}
	c.Threads = doctor.Use{Used: int(threads), Limit: setting("kernel/threads-max")}
	c.Inotify = doctor.Use{Used: countInotify(), Limit: setting("fs/inotify/max_user_instances")}
	c.ReceiveBuffer = setting("net/core/rmem_max")
	c.ARP = doctor.Use{Used: countNeighbours(host, "arp_cache"), Limit: setting("net/ipv4/neigh/default/gc_thresh3")}
	c.NDP = doctor.Use{Used: countNeighbours(host, "ndisc_cache"), Limit: setting("net/ipv6/neigh/default/gc_thresh3")}
	if fabric == nil {
		return c
	}
	links, _ := fabric.Links()
	ports := map[int]int{}
	for _, l := range links {
		if l.Master != 0 {
			ports[l.Master]++
			c.BridgePorts = doctor.Use{Used: max(c.BridgePorts.Used, ports[l.Master]), Limit: bridgePorts}
		}
		if l.Kind != "bridge" && l.Kind != "vxlan" || c.ARP.Limit == 0 {
			continue
		}
		permanent, _ := fabric.Neighs(l.Index)
		for _, n := range permanent {
			table := &c.NDP
			if n.Addr.Is4() {
				table = &c.ARP
			}
			table.Used = max(table.Used-1, 0)
		}
	}
	return c
}

// countNeighbours returns the entries of a neighbour table in all namespaces. Only the machine's first one tells.
func countNeighbours(host *nl.Conn, table string) (entries int) {
	_ = host.NS().Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/stat/" + table)
		_, rows, _ := strings.Cut(string(text), "\n")
		_, _ = fmt.Sscanf(rows, "%x", &entries)
		return err
	})
	return entries
}

// countInotify returns the most inotify instances that the visible processes of one user have. The kernel does not tell
// its own count.
func countInotify() (most int) {
	files, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	byUser := map[uint32]int{}
	for _, file := range files {
		var link syscall.Stat_t
		if target, _ := os.Readlink(file); target == "anon_inode:inotify" && syscall.Lstat(file, &link) == nil {
			byUser[link.Uid]++
			most = max(most, byUser[link.Uid])
		}
	}
	return most
}
