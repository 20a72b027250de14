package session

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
)

// FuzzFileIsSealedFromItsLevelOn also gives its input to unpack as a file.
func FuzzFileIsSealedFromItsLevelOn(f *testing.F) {
	f.Add([]byte(magicSealed))
	f.Add([]byte(magic + "short"))
	f.Fuzz(func(t *testing.T, b []byte) {
		key, other := sealed.Key{1}, sealed.Key{2}
		_, _ = unpack(b, key) // it must not panic
		body := append([]byte("PASSWORD=planted"), b...)
		for level := range uint32(swarmnet.SealedLevel + 1) {
			file := pack(body, key, swarmnet.ClusterView{FeatureLevel: level})
			if got, err := unpack(file, key); err != nil || !bytes.Equal(got, body) {
				t.Errorf("level %d: %q, %v", level, got, err)
			}
			_, err := unpack(file, other)
			if plain := level < swarmnet.SealedLevel; plain != bytes.Contains(file, body) || plain != (err == nil) {
				t.Errorf("level %d: the file is %q; with another key: %v", level, file, err)
			}
		}
	})
}

func TestTheFileHasNoContentOfASecret(t *testing.T) {
	set, path := swarmnet.EmptyAssignmentSet(), filepath.Join(t.TempDir(), "assignments")
	set.Secrets["s"] = swarmnet.Secret{ID: "s", Name: "db", Versions: []swarmnet.SecretVersion{{Data: []byte("a")}}}
	if err := new(encoder).save(path, sealed.Key{1}, set); err != nil {
		t.Fatal(err)
	}
	got, err := Load(path, sealed.Key{1})
	if s := got.Secrets["s"]; err != nil || s.Name != "db" || s.Versions != nil || set.Secrets["s"].Size() != 1 {
		t.Errorf("the file has %#v (%v)", s, err)
	}
}
