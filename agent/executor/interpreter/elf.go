package interpreter

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// program is the header of an ELF file: see elf(5). Package debug/elf is not made for untrusted files.
type program struct {
	machine uint16
	mark    []byte // machine, as the file has it
	loader  string // empty if it has none, or if that is unknown
}

var (
	architectures = map[uint16]string{
		3: "386", 21: "ppc64le", 22: "s390x", 40: "arm", 62: "amd64", 183: "arm64", 243: "riscv64",
	}
	// relatives may run on the same kernel.
	relatives = map[string]string{"386": "amd64", "amd64": "386", "arm": "arm64", "arm64": "arm", "ppc64le": "ppc64"}
)

// parseELF parses the beginning of a file.
func parseELF(head []byte) (p program, ok bool) {
	const headerBytes, entryBytes, class32, bigEndian, typeInterp = 64, 56, 1, 2, 3
	if len(head) < headerBytes || !bytes.HasPrefix(head, []byte("\x7fELF")) {
		return p, false
	}
	var order binary.ByteOrder = binary.LittleEndian
	if head[5] == bigEndian {
		order = binary.BigEndian
	}
	// at returns the part of head at an offset. b has that in one of two places, depending on the class.
	at := func(b []byte, place32, place64 int) []byte {
		offset := order.Uint64(b[place64:])
		if head[4] == class32 {
			offset = uint64(order.Uint32(b[place32:]))
		}
		return head[min(offset, uint64(len(head))):]
	}
	p = program{machine: order.Uint16(head[18:]), mark: head[18:20]}
	size := entryBytes
	count := order.Uint16(head[56:])
	if head[4] == class32 {
		size = 32
		count = order.Uint16(head[44:])
	}
	for table := at(head, 28, 32); count > 0 && len(table) >= size; count-- {
		name, _, complete := bytes.Cut(at(table, 4, 8), []byte{0})
		if order.Uint32(table) == typeInterp && complete && len(name) < lineBytes {
			p.loader = string(name)
		}
		table = table[size:]
	}
	return p, true
}

func (p program) foreign() bool {
	name, known := architectures[p.machine]
	return known && name != runtime.GOARCH && relatives[name] != runtime.GOARCH
}

// emulated reports whether binfmt_misc has a handler for the program's architecture, such as QEMU.
func (p program) emulated() bool {
	const markAt = 2 * (18 - 4) // in hexadecimal digits, behind the magic number
	handlers, _ := filepath.Glob("/proc/sys/fs/binfmt_misc/*")
	for _, file := range handlers {
		text, _ := os.ReadFile(file)
		_, rest, _ := strings.Cut(string(text), "\nmagic 7f454c46")
		if len(rest) > markAt && strings.HasPrefix(rest[markAt:], hex.EncodeToString(p.mark)) {
			return true
		}
	}
	return false
}
