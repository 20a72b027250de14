// Command apidoc writes the reference of the gRPC API into a page of the manual. It reads a descriptor set with
// comments (buf build -o -) from standard input, and replaces the part of the page below the line that marks it.
package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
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
	if len(args) != 1 {
		return fmt.Errorf("usage: buf build -o - | apidoc PAGE")
	}
	b, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	files, err := read(b)
	if err != nil {
		return err
	}
	page, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	byHand, _, found := bytes.Cut(page, []byte(marker))
	if !found {
		return fmt.Errorf("%s lacks the line %q", args[0], strings.TrimSpace(marker))
	}
	return os.WriteFile(args[0], fmt.Appendf(byHand, "%s%s", marker, reference(files)), 0o644)
}

func read(set []byte) (*protoregistry.Files, error) {
	var fds descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(set, &fds); err != nil {
		return nil, fmt.Errorf("read the descriptor set: %w", err)
	}
	return protodesc.NewFiles(&fds)
}
