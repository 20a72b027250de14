package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// SaddrHash is `jhash ip saddr mod N seed SEED`, or the same with ip6. The result has the host's byte order. The seed
// must not be 0.
type SaddrHash struct {
	V6      bool
	N, Seed uint32
}

func (h SaddrHash) load() []expr.Any {
	_, length := addrAt(h.V6, false)
	return []expr.Any{
		loadAddr(h.V6, false, unix.NFT_REG_2),
		&expr.Hash{SourceRegister: unix.NFT_REG_2, DestRegister: reg0, Length: length, Modulus: h.N, Seed: h.Seed},
	}
}

// DNAT is `dnat to HASH map @set:PORT`. It translates to the address in the map.
func (h SaddrHash) DNAT(set string, port uint16) Part {
	nat := dnat(h.V6)
	nat.RegProtoMin, nat.Specified = unix.NFT_REG_2, true
	return part(append(h.load(),
		&expr.Lookup{SourceRegister: reg0, SetName: set, IsDestRegSet: true, DestRegister: reg0},
		&expr.Immediate{Register: unix.NFT_REG_2, Data: binary.BigEndian.AppendUint16(nil, port)}, nat)...)
}

// HashProbe returns a table without effect, which a kernel without the hash refuses.
func HashProbe() Table {
	rule := R(INet, part(SaddrHash{N: 2, Seed: 1}.load()...))
	return Table{Family: INet, Name: "hash_probe", Chains: []Chain{{Name: "try", Rules: []Rule{rule}}}}
}
