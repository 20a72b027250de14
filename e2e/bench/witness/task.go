package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/swarmnet/swarmnet/e2e/bench/eventlog"
)

// runTask opens the port, records that, and accepts connections until it is killed.
func runTask(node, log, subnet, delay string) error {
	longest, err := time.ParseDuration(delay)
	if err != nil {
		return err
	}
	addr, err := ownAddress(subnet)
	if err != nil {
		return err
	}
	shortest := longest / 6
	time.Sleep(shortest + rand.N(longest-shortest+1))
	listener, err := net.Listen("tcp", ":"+taskPort)
	if err != nil {
		return err
	}
	if err := eventlog.Append(log, eventlog.Listening, node, addr); err != nil {
		return err
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		conn.Close()
	}
}

func ownAddress(subnet string) (string, error) {
	_, overlay, err := net.ParseCIDR(subnet)
	if err != nil {
		return "", err
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return "", err
	}
	for _, a := range addrs {
		if own, ok := a.(*net.IPNet); ok && overlay.Contains(own.IP) {
			return own.IP.String(), nil
		}
	}
	return "", fmt.Errorf("no address in %s", subnet)
}
