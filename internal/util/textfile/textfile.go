// Package textfile reads small text files that people write, in the forms that editors and shells save them in.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxSize is the size of the largest file that Read accepts, in bytes.
const MaxSize = 16 << 20

// Read returns the text of a file as Decode does. Each error is an *fs.PathError.
func Read(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	if err != nil {
		return "", err
	}
	if len(b) > MaxSize {
		return "", &fs.PathError{Op: "read", Path: path, Err: fmt.Errorf("it is larger than %d MiB", MaxSize>>20)}
	}
	text, err := Decode(b)
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, nil
}

// Decode returns text as UTF-8, with line feeds as line ends and without a byte-order mark. It accepts UTF-8, and
// UTF-16 with a byte-order mark. It refuses other encodings, because a wrong guess would change passwords unseen.
func Decode(b []byte) (text string, err error) {
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}):
		text, err = fromUTF16(b, binary.LittleEndian)
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		text, err = fromUTF16(b, binary.BigEndian)
	default:
		text = string(b)
	}
	if err != nil {
		return "", err
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	for i, line := range lines {
		if !utf8.ValidString(line) || strings.ContainsRune(line, 0) {
			return "", fmt.Errorf("line %d is no UTF-8 text: save the file as UTF-8", i+1)
		}
		lines[i] = strings.TrimLeft(line, "\ufeff") // files that were joined with cat have one mark each
	}
	return strings.Join(lines, "\n"), nil
}

func fromUTF16(b []byte, order binary.ByteOrder) (string, error) {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	runes := utf16.Decode(units)
	if len(b)%2 != 0 || !slices.Equal(utf16.Encode(runes), units) {
		return "", errors.New("it begins as UTF-16 text, but does not go on so: save the file as UTF-8")
	}
	return string(runes), nil
}
