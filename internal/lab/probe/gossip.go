package probe

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// GossipKeys sends memberlist's ping to members, once with each key. It returns how many of them answer in time.
// memberlist's own Ping cannot tell that, because the answer may be encrypted with a newer key.
func GossipKeys(c model.ClusterView, members []netip.AddrPort, timeout time.Duration) (int, error) {
	conn, err := net.ListenUDP("udp", nil)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for _, k := range c.GossipKeys {
		ping, err := gossipPing([]byte(c.ID), k.Key)
		if err != nil {
			return 0, err
		}
		for _, to := range members {
			if _, err := conn.WriteToUDPAddrPort(ping, to); err != nil {
				return 0, err
			}
		}
	}
	answered := map[netip.AddrPort]bool{}
	for err = conn.SetReadDeadline(time.Now().Add(timeout)); err == nil && len(answered) < len(members); {
		var from netip.AddrPort
		if _, from, err = conn.ReadFromUDPAddrPort(make([]byte, 1)); err == nil {
			answered[from] = true
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	return len(answered), err
}

func gossipPing(label, key []byte) ([]byte, error) {
	const (
		hasLabel          = 244
		encryptionVersion = 1
		ping              = "\x00\x81\xa5SeqNo\x01" // the type, and {SeqNo: 1} in MessagePack
	)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	head := slices.Concat([]byte{hasLabel, byte(len(label))}, label, []byte{encryptionVersion})
	return gcm.Seal(head, nil, []byte(ping), label), nil
}
