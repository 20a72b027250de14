package compose_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// numbered repeats a format with the numbers from 0 to n-1.
func numbered(n int, format string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func writeBase(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func memoryAfterGC() (m runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m
}

func TestExtendsIsLinearInTheServices(t *testing.T) {
	testenv.Heavy(t)
	for _, service := range []string{
		"  s%d: {extends: base}\n",
		"  s%d: {extends: {file: base.yml, service: b%[1]d}}\n",
	} {
		allocated := func(n int) uint64 {
			dir := t.TempDir()
			writeBase(t, dir, "base.yml", "services:\n"+numbered(n, "  b%d: {image: x, user: ann}\n"))
			before := memoryAfterGC().TotalAlloc
			_, s, err := composetest.New(dir, "services:\n  base: {image: x, user: ann}\n"+numbered(n, service)).Read()
			if err != nil || len(s.Services) != n+1 || s.Services[n].Spec.Task.User != "ann" {
				t.Fatalf("%d times %q gives %d services: %v", n, service, len(s.Services), err)
			}
			return memoryAfterGC().TotalAlloc - before
		}
		few := allocated(200)
		many := allocated(800)
		if many > 5*few {
			t.Errorf("%q: 200 services allocate %d bytes, and 800 allocate %d", service, few, many)
		}
	}
}

func TestUnusedPartsOfBaseFilesTakeLittleMemory(t *testing.T) {
	testenv.Heavy(t)
	const files = 8
	long := "[" + strings.Repeat("a,", 20_000) + "]"
	for name, base := range map[string]string{
		"another service":           "services: {b: {image: x}, other: {dns_search: " + long + "}}",
		"an extension":              "services: {b: {image: x, x-data: " + long + "}}",
		"more services than values": "services:\n  b: {image: x}\n" + numbered(63_000, "  other%d:\n"),
	} {
		dir := t.TempDir()
		for i := range files {
			writeBase(t, dir, fmt.Sprintf("%d.yml", i), base)
		}
		text := "services:\n" + numbered(files, "  s%d: {extends: {file: %[1]d.yml, service: b}}\n")
		before := memoryAfterGC().HeapAlloc
		doc, _, err := composetest.New(dir, text).Read()
		kept := int(memoryAfterGC().HeapAlloc) - int(before)
		runtime.KeepAlive(doc)
		if size := files * len(base); err != nil || kept > 12*size {
			t.Errorf("%s: files of %d bytes take %d: %v", name, size, kept, err)
		}
	}
}

func TestAnchorEndsWithItsDocument(t *testing.T) {
	_, _, err := composetest.New("/", "&nothing\n---\nservices: {a: {image: &x x, user: *nothing}}").Read()
	if err == nil || !strings.Contains(err.Error(), "stack.yml:3: this is not YAML: unknown anchor 'nothing'") {
		t.Errorf("got %v", err)
	}
}
