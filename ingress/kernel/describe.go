package kernel

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

// DescribeTCPPort returns a line for each backend of a TCP port that is published on all addresses. It reads the
// balancer's rules in the fabric, the node's router namespace. It is for machines without nft and ipvsadm.
func DescribeTCPPort(fabricNS string, port uint16) (lines []string, err error) {
	err = withNFT(fabricNS, func(c *nft.Conn) error {
		t, err := c.Observe(nft.INet, balancerTable)
		if t != nil {
			lines = describeBackendMaps(*t, port)
		}
		return err
	})
	if err != nil || len(lines) > 0 || !ipvs.Loaded() {
		return lines, err
	}
	c, err := ipvs.Open(fabricNS)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	isTCPPortAtAnyAddr := func(k ipvs.Key) bool {
		return k == ipvs.At(unix.IPPROTO_TCP, netip.AddrPortFrom(k.Addr.Addr(), port))
	}
	services, err := c.Observe(isTCPPortAtAnyAddr)
	for _, op := range ipvs.Diff(nil, services) { // the ops that would create the services describe them
		lines = append(lines, op.String())
	}
	return lines, err
}

// describeBackendMaps returns a port's elements in the maps of portPicker, as nft lists them. A key is the
// published port and the backend's index, in native byte order. Its data is the backend's address and big-endian port.
func describeBackendMaps(t nft.Table, port uint16) (lines []string) {
	tcp4, tcp6 := model.TCP.String()+familySuffix(familyV4), model.TCP.String()+familySuffix(familyV6)
	for _, set := range t.Sets {
		if set.Name != tcp4 && set.Name != tcp6 {
			continue
		}
		for key, data := range set.Elems {
			backendIndex, isOfPort := strings.CutPrefix(key, keyPort(port))
			if !isOfPort {
				continue
			}
			addrEnd := len(data) - len(dataPort(0)) // every encoded port has the same length
			addr, _ := netip.AddrFromSlice([]byte(data[:addrEnd]))
			lines = append(lines, fmt.Sprintf("nft map inet %s %s { %d . %d : %s . %d }", t.Name, set.Name,
				port, binary.NativeEndian.Uint32([]byte(backendIndex)),
				addr, binary.BigEndian.Uint16([]byte(data[addrEnd:]))))
		}
	}
	slices.Sort(lines)
	return lines
}
