package session

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
)

// FuzzEveryFormOfTheFileIsRead also gives its input to unpack as a file.
func FuzzEveryFormOfTheFileIsRead(f *testing.F) {
	f.Add([]byte(magicSealed))
	f.Add([]byte(magic + "short"))
	f.Fuzz(func(t *testing.T, body []byte) {
		key, sum := sealed.Key{1}, sha256.Sum256(body)
		_, _ = unpack(body, key) // it must not panic
		for _, file := range [][]byte{
			slices.Concat([]byte(magic), sum[:], body),
			slices.Concat([]byte(magicEncrypted), sum[:], body),
			key.Seal([]byte(magicSealed), body),
		} {
			if got, err := unpack(file, key); err != nil || !bytes.Equal(got, body) {
				t.Errorf("%q gives %q, %v", file, got, err)
			}
		}
	})
}

func TestTheFileIsSealed(t *testing.T) {
	set, path := model.EmptyAssignmentSet(), filepath.Join(t.TempDir(), "assignments")
	set.Self = "planted"
	if err := Save(path, sealed.Key{1}, set); err != nil {
		t.Fatal(err)
	}
	file, _ := os.ReadFile(path)
	if _, err := Load(path, sealed.Key{2}); err == nil || bytes.Contains(file, []byte(set.Self)) {
		t.Errorf("the file is %q; with another key: %v", file, err)
	}
}

func TestTheFileHasNoContentOfASecret(t *testing.T) {
	set, path := model.EmptyAssignmentSet(), filepath.Join(t.TempDir(), "assignments")
	set.Secrets["s"] = model.Secret{ID: "s", Name: "db", Versions: []model.SecretVersion{{Data: []byte("a")}}}
	if err := new(encoder).save(path, sealed.Key{1}, set); err != nil {
		t.Fatal(err)
	}
	got, err := Load(path, sealed.Key{1})
	if s := got.Secrets["s"]; err != nil || s.Name != "db" || s.Versions != nil || set.Secrets["s"].Size() != 1 {
		t.Errorf("the file has %#v (%v)", s, err)
	}
}
