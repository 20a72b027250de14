package capture

import (
	"encoding/binary"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The blocks of draft-ietf-opsawg-pcapng. gopacket writes them too, but its package layers would add 5 MiB of tables
// and 230 KB of heap to every daemon and shim.
const (
	blockSection   = 0x0a0d0d0a
	blockInterface = 1
	blockPacket    = 6

	optionEnd         = 0
	optionName        = 2 // of an interface
	optionDescription = 3 // of an interface
	optionResolution  = 9 // of an interface
	optionApplication = 4 // of a section

	linkTypeSLL2 = 276
)

var le = binary.LittleEndian

func sectionBlock() []byte {
	const byteOrder, version, unknownLength = 0x1a2b3c4d, 1, 0xffffffff
	return block(blockSection, words(byteOrder, version, unknownLength, unknownLength),
		option(optionApplication, "swarmnet"), option(optionEnd, ""))
}

func interfaceBlock(name, description string) []byte {
	const noSnapLength, nanoseconds = 0, "\x09"
	return block(blockInterface, words(linkTypeSLL2, noSnapLength), option(optionName, name),
		option(optionDescription, description), option(optionResolution, nanoseconds), option(optionEnd, ""))
}

func packetBlock(iface uint32, p *pb.CapturedPacket) []byte {
	at, kept := p.GetAt(), uint32(len(p.GetData()))
	return block(blockPacket, words(iface, uint32(at>>32), uint32(at), kept, max(kept, p.GetLength())), p.GetData())
}

// block pads each part to 32 bits, and puts the block's length before and behind them.
func block(kind uint32, parts ...[]byte) []byte {
	b := words(kind, 0)
	for _, p := range parts {
		b = append(append(b, p...), make([]byte, -len(p)&3)...)
	}
	le.PutUint32(b[4:], uint32(len(b)+4))
	return append(b, b[4:8]...)
}

func option(code uint16, value string) []byte {
	return append(le.AppendUint16(le.AppendUint16(nil, code), uint16(len(value))), value...)
}

func words(values ...uint32) []byte {
	b := make([]byte, 0, 4*len(values))
	for _, v := range values {
		b = le.AppendUint32(b, v)
	}
	return b
}
