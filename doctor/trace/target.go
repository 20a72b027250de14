package trace

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// parseTarget parses NAME, ADDRESS, NAME:PORT, ADDRESS:PORT, [ADDRESS]:PORT or :PORT.
func parseTarget(s string) (host string, port uint16, err error) {
	if s == "" {
		return "", 0, errors.New("no target: give a name, an address, or :PORT for a published port")
	}
	if _, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return strings.Trim(s, "[]"), 0, nil
	}
	if !strings.Contains(s, ":") {
		return strings.ToLower(strings.TrimSuffix(s, ".")), 0, nil
	}
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not a target: NAME, ADDRESS or nothing, then :PORT", s)
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || n == 0 {
		return "", 0, fmt.Errorf("%q is not a port: expected a number from 1 to 65535", text)
	}
	if host == "localhost" { // a port of the node
		host = ""
	}
	return strings.ToLower(strings.TrimSuffix(host, ".")), uint16(n), nil
}

// cutProtocol splits a target into the rest and its /PROTOCOL. The default is TCP.
func cutProtocol(s string) (rest string, p model.Protocol, found bool, err error) {
	rest, name, found := strings.Cut(s, "/")
	if !found {
		return rest, model.TCP, false, nil
	}
	p, err = model.ParseProtocol(name)
	if _, port, _ := parseTarget(rest); err != nil || port == 0 || name == "" {
		err = fmt.Errorf("%q is not a target: only :PORT may be followed by /tcp, /udp or /sctp", s)
	}
	return rest, p, true, err
}

// TargetHost returns the name or address in a target. It is empty for a published port.
func TargetHost(s string) (string, error) {
	rest, _, _, err := cutProtocol(s)
	if err != nil {
		return "", err
	}
	host, _, err := parseTarget(rest)
	return host, err
}

// ParseTarget returns an error if a target is invalid.
func ParseTarget(s string) error {
	_, err := TargetHost(s)
	return err
}
