// Command apidoc writes the reference of the gRPC API into two pages of the manual: one for the service Control, and
// one for the other services. It reads a descriptor set with comments (buf build -o -) from standard input, and
// replaces the part of each page below the line that marks it.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// marker is the line of the page below which everything is generated.
const marker = "<!-- Generated from proto/ by make proto: change the comments there. -->\n"

func main() {
	if err := run(os.Args[1:], os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, "apidoc:", err)
		os.Exit(1)
	}
}

func run(args []string, in io.Reader) error {
	if len(args) != 2 {
		return fmt.Errorf("usage: buf build -o - | apidoc CONTROL-PAGE OTHER-PAGE")
	}
	b, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	files, err := read(b)
	if err != nil {
		return err
	}
	control, others := reference(files, filepath.Base(args[0]))
	return errors.Join(replace(args[0], control), replace(args[1], others))
}

// replace replaces the generated part of a page.
func replace(path, generated string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	byHand, _, found := bytes.Cut(page, []byte(marker))
	if !found {
		return fmt.Errorf("%s lacks the line %q", path, strings.TrimSpace(marker))
	}
	return os.WriteFile(path, fmt.Appendf(byHand, "%s%s", marker, generated), 0o644)
}

func read(set []byte) (*protoregistry.Files, error) {
	var fds descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(set, &fds); err != nil {
		return nil, fmt.Errorf("read the descriptor set: %w", err)
	}
	return protodesc.NewFiles(&fds)
}
