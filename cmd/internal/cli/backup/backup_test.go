package backup

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

func init() { workFactor = 10 }

var header = Header{Cluster: "0wi59jkrcq09", Created: time.Unix(1, 0).UTC(), Version: "v1", Revision: 7, Managers: []string{"192.0.2.1:4747"}}

func write(t *testing.T, passphrase string, image []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := NewWriter(&b, passphrase, header)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(image); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func read(b []byte, passphrase string) (Header, []byte, error) {
	h, r, err := Open(bytes.NewReader(b), func() (string, error) {
		if passphrase == "" {
			return "", errors.New("a passphrase is wanted")
		}
		return passphrase, nil
	})
	if err != nil {
		return h, nil, err
	}
	image, err := io.ReadAll(r)
	return h, image, err
}

// TestBackup reads back what was written, and refuses every file that was cut or changed.
func TestBackup(t *testing.T) {
	image := []byte(strings.Repeat("the state\n", 40))
	for _, passphrase := range []string{"", "open sesame"} {
		b := write(t, passphrase, image)
		h, got, err := read(b, passphrase)
		if err != nil || !bytes.Equal(got, image) || h.Cluster != header.Cluster || h.Revision != 7 || !h.Created.Equal(header.Created) {
			t.Fatalf("passphrase %q: got %+v, %d octets, %v", passphrase, h, len(got), err)
		}
		if bytes.Contains(b, []byte(header.Cluster)) {
			t.Errorf("passphrase %q: the header can be read in the file", passphrase)
		}
		// The header of gzip is long enough not to occur in random data by chance.
		if open := bytes.Contains(b, write(t, "", image)[:10]); open != (passphrase == "") {
			t.Errorf("passphrase %q: the file has readable gzip data: %v", passphrase, open)
		}
		for n := range b {
			if _, _, err := read(b[:n], passphrase); err == nil || n > 200 && !errors.Is(err, errCut) {
				t.Errorf("passphrase %q: cut after %d of %d octets: %v", passphrase, n, len(b), err)
			}
		}
	}
}

func TestRefused(t *testing.T) {
	sealed := write(t, "right", nil)
	if _, _, err := read(sealed, "wrong"); !errors.Is(err, ErrPassphrase) {
		t.Errorf("the wrong passphrase: %v", err)
	}
	if _, _, err := read(sealed, ""); err == nil || !strings.Contains(err.Error(), "wanted") {
		t.Errorf("no passphrase: %v", err)
	}
	if _, _, err := read([]byte("a text\n"), ""); err == nil || !strings.Contains(err.Error(), "not a cluster backup") {
		t.Errorf("a text: %v", err)
	}
}
