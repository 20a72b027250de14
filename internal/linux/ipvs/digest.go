package ipvs

import (
	"encoding/binary"
	"hash/maphash"
	"net/netip"
)

// Digest is a hash of a table. If Diff finds no difference between two tables, their digests are equal. Otherwise
// they are equal with a probability of 2⁻⁶⁴. Digests of different processes cannot be compared.
type Digest uint64

var seed = maphash.MakeSeed()

// Digest returns the digest of the table.
func (t Table) Digest() Digest {
	var d digester
	for k, s := range t {
		d.addService(k, s)
		for a, dest := range s.Dests {
			d.addDest(k, a, dest)
		}
	}
	return d.sum
}

// digester adds the hashes of all services and destinations, so that their order does not matter. Each of them must
// be added only once.
type digester struct {
	sum Digest
	buf []byte
}

func (d *digester) addService(k Key, s Service) {
	d.buf = append(k.append(append(d.buf[:0], 's')), s.Scheduler...)
	d.add(binary.BigEndian.AppendUint32(d.buf, s.Flags))
}

func (d *digester) addDest(k Key, a netip.AddrPort, dest Dest) {
	b := appendAddrPort(k.append(append(d.buf[:0], 'd')), a)
	b = binary.BigEndian.AppendUint64(b, uint64(dest.Weight))
	b = binary.BigEndian.AppendUint32(b, dest.Method)
	b = binary.BigEndian.AppendUint32(b, dest.Upper)
	d.add(binary.BigEndian.AppendUint32(b, dest.Lower))
}

func (d *digester) add(b []byte) {
	d.buf = b
	d.sum += Digest(maphash.Bytes(seed, b))
}

// append appends the key in a fixed number of octets.
func (k Key) append(b []byte) []byte {
	b = appendAddrPort(append(b, k.Proto, byte(addressFamily(k.V6))), k.Addr)
	return binary.BigEndian.AppendUint32(b, k.Mark)
}

func appendAddrPort(b []byte, a netip.AddrPort) []byte {
	octets := a.Addr().As16()
	b = append(append(b, byte(a.Addr().BitLen())), octets[:]...)
	return binary.BigEndian.AppendUint16(b, a.Port())
}
