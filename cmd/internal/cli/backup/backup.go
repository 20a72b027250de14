// Package backup reads and writes the file of `swarmnet cluster backup`: gzip data, whose first line is a header in JSON and whose rest is an
// image of the cluster's state. With a passphrase all of that is in an age file (age-encryption.org/v1).
package backup

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"filippo.io/age"
)

// Header says what a backup is of.
type Header struct {
	Format   int
	Cluster  string // its id
	Created  time.Time
	Version  string // of the program that made it
	Revision uint64
	Managers []string // HOST:PORT
	Behind   string   `json:",omitempty"` // why the newest changes may be missing
}

// format is the one that this version writes and reads.
const format = 1

const (
	gzipMagic = "\x1f\x8b"
	ageMagic  = "age-encryption.org/"
	maxHeader = 1 << 20 // octets
)

// workFactor is the logarithm of scrypt's cost, age's default: a passphrase takes about a second. Tests take less.
var workFactor = 18

var (
	// ErrPassphrase is returned by Open for a passphrase that does not open the file.
	ErrPassphrase = errors.New("the passphrase is not the one that the backup was encrypted with " +
		"(with autolock and no passphrase, that is the unlock key at the time of the backup)")
	errCut = errors.New("the backup is cut short or damaged")
)

// Writer writes one backup: the image through Write, then Close.
type Writer struct {
	*gzip.Writer
	sealed io.Closer // nil: not sealed
}

// NewWriter begins a backup with its header. An empty passphrase leaves it open.
func NewWriter(w io.Writer, passphrase string, h Header) (*Writer, error) {
	out := &Writer{}
	if passphrase != "" {
		to, err := age.NewScryptRecipient(passphrase)
		if err != nil {
			return nil, err
		}
		to.SetWorkFactor(workFactor)
		sealed, err := age.Encrypt(w, to)
		if err != nil {
			return nil, err
		}
		out.sealed, w = sealed, sealed
	}
	out.Writer = gzip.NewWriter(w)
	h.Format = format
	return out, json.NewEncoder(out).Encode(h)
}

// Close ends the backup.
func (w *Writer) Close() error {
	err := w.Writer.Close()
	if w.sealed != nil {
		err = errors.Join(err, w.sealed.Close())
	}
	return err
}

// Open reads the header of a backup, and returns it with the image. The image ends with io.EOF only if all was as it was written. passphrase is called if
// the backup is sealed.
func Open(r io.Reader, passphrase func() (string, error)) (Header, io.Reader, error) {
	return OpenWithAny(r, func() ([]string, error) {
		secret, err := passphrase()
		return []string{secret}, err
	})
}

// OpenWithAny is like Open, but tries several passphrases in turn.
func OpenWithAny(r io.Reader, passphrases func() ([]string, error)) (Header, io.Reader, error) {
	in := bufio.NewReader(r)
	start, err := in.Peek(len(ageMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return Header{}, nil, err
	}
	if string(start) == ageMagic {
		secrets, err := passphrases()
		if err != nil {
			return Header{}, nil, err
		}
		opened, err := unseal(in, secrets)
		if err != nil {
			return Header{}, nil, err
		}
		in = bufio.NewReader(opened)
		if start, err = in.Peek(len(gzipMagic)); err != nil {
			return Header{}, nil, errCut
		}
	}
	if !strings.HasPrefix(string(start), gzipMagic) {
		return Header{}, nil, errors.New("this is not a cluster backup: `swarmnet cluster backup` makes one")
	}
	z, err := gzip.NewReader(in)
	if err != nil {
		return Header{}, nil, errCut
	}
	image := bufio.NewReader(whole{z})
	line, err := readLine(image)
	if err != nil {
		return Header{}, nil, err
	}
	var h Header
	if json.Unmarshal(line, &h) != nil || h.Format == 0 {
		return Header{}, nil, errors.New("this is not a cluster backup: `swarmnet cluster backup` makes one")
	}
	if h.Format > format {
		return Header{}, nil, fmt.Errorf("swarmnet %s made the backup, in a newer format than this version (%d, not %d) reads: install that version", h.Version, h.Format, format)
	}
	return h, image, nil
}

func unseal(r io.Reader, passphrases []string) (io.Reader, error) {
	var ids []age.Identity
	for _, p := range passphrases {
		id, err := age.NewScryptIdentity(p)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	opened, err := age.Decrypt(r, ids...)
	var wrong *age.NoIdentityMatchError
	switch {
	case errors.As(err, &wrong):
		return nil, ErrPassphrase
	case err != nil:
		return nil, errCut
	}
	return opened, nil
}

func readLine(r *bufio.Reader) ([]byte, error) {
	var line []byte
	for len(line) < maxHeader {
		part, err := r.ReadSlice('\n')
		line = append(line, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
	}
	return nil, errCut
}

// whole names in one way what gzip and age say of a file that is not as it was written.
type whole struct{ r io.Reader }

func (w whole) Read(b []byte) (int, error) {
	n, err := w.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %v", errCut, err) // callers of io.ReadFull take io.ErrUnexpectedEOF for the end
	}
	return n, err
}
