package wire

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Users compile the protos themselves, and Debian 12's grpc_tools for Python refuses the label in proto3.
func TestProtosHaveNoOptionalLabel(t *testing.T) {
	files, err := filepath.Glob("../swarmnet/v1/*.proto")
	if len(files) == 0 {
		t.Fatalf("no proto files: %v", err)
	}
	labelled := regexp.MustCompile(`(?m)^ *optional .*`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, field := range labelled.FindAll(text, -1) {
			t.Errorf("%s: use a type of google/protobuf/wrappers.proto for%s", file, field)
		}
	}
}
