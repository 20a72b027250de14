package flowcache

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
)

// The tests with packets are those of the fast path in ingress/kernel.

func TestObjectIsCompiledFromTheSource(t *testing.T) {
	source, err := os.ReadFile("bpf/cache.c")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(object, fmt.Appendf(nil, "%x", sha256.Sum256(source))) {
		t.Error("bpf/cache.o is stale: run make bpf")
	}
}

func TestSlotHasTheLayoutOfThePrograms(t *testing.T) {
	spec, err := ebpf.LoadCollectionSpecFromReader(bytes.NewReader(object))
	if err != nil {
		t.Fatal(err)
	}
	inC := spec.Maps["slots"].Value.(*btf.Struct)
	if size := binary.Size(slot{}); size != int(inC.Size) {
		t.Errorf("a slot has %d bytes in Go and %d in C", size, inC.Size)
	}
	offsets := map[string]uint32{}
	for _, member := range inC.Members {
		offsets[member.Name] = member.Offset.Bytes()
	}
	members := map[string]string{"Until": "until", "Before": "before", "After": "change", "Largest": "largest"}
	for name, member := range members {
		if field, _ := reflect.TypeFor[slot]().FieldByName(name); uint32(field.Offset) != offsets[member] {
			t.Errorf("%s is at byte %d in Go, and at %d in C", name, field.Offset, offsets[member])
		}
	}
}
