package interpreter

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
)

func elfFile(machine elf.Machine, loader string) string {
	header := elf.Header64{Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1}, Machine: uint16(machine), Phoff: 64, Phnum: 1}
	b, _ := binary.Append(nil, binary.LittleEndian, header)
	b, _ = binary.Append(b, binary.LittleEndian, elf.Prog64{Type: uint32(elf.PT_INTERP), Off: 120})
	return string(b) + loader + "\x00"
}

func TestFaultsOfCommandsAreNamed(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) error { return os.WriteFile(dir+name, []byte(text), 0o755) }
	p := Process{Root: rootdir.Root(dir), Dir: "/", Env: []string{"PATH=/none:/"}}
	for text, want := range map[string]string{
		"#! /sh -e\n":                  "",
		"#!/env sh\n":                  "",
		"#!/env -S sh -e\n":            "",
		"#!/app\n":                     "",
		elfFile(elf.EM_NONE, "/sh"):    "",
		"#!/bin/bash\n":                `interpreter "/bin/bash"`,
		"#!/env python\n":              `interpreter "python"`,
		"#!/sh\r\n":                    "CRLF",
		"#!/env sh\r\n":                "CRLF",
		"\ufeff#!/sh\n":                "byte order mark",
		"echo\n":                       "does not begin with #!",
		elfFile(elf.EM_NONE, "/ld.so"): `loader "/ld.so"`,
		elfFile(elf.EM_S390, ""):       "built for s390x", // no emulator has this byte order
	} {
		static := elfFile(elf.EM_NONE, "")
		if err := errors.Join(write("/sh", static), write("/env", static), write("/app", text)); err != nil {
			t.Fatal(err)
		}
		if got := p.Check("app").Found; !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzParseELF(f *testing.F) {
	f.Add([]byte(elfFile(elf.EM_X86_64, "/ld.so")))
	f.Add([]byte(elfFile(elf.EM_X86_64, strings.Repeat("x", lineBytes))))
	f.Fuzz(func(t *testing.T, head []byte) {
		if p, _ := parseELF(head); len(p.loader) >= lineBytes {
			t.Errorf("got %q", p.loader)
		}
	})
}
