package session

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// magicSealed begins the file of the last assignment set. It is followed by the sealed body, a swarmnet.v1.Assignments.
const magicSealed = "swarmnet assignments 3\n"

// These begin the files that older releases have written. They are followed by the SHA-256 of the body, and the body.
const (
	magic          = "swarmnet assignments 1\n"
	magicEncrypted = "swarmnet assignments 2\n" // of a cluster with encrypted networks
)

// save replaces the file of the last assignment set. After a crash of the daemon, the file contains either the old or
// the new set completely. After a crash of the host, it contains the set of the last call of fsync, or is damaged
// and ignored. It never has the contents of secrets.
func (e *encoder) save(path string, key sealed.Key, set model.AssignmentSet) error {
	body, err := e.encode(set)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, key.Seal([]byte(magicSealed), body), 0o600, atomicfile.NoSync)
}

// fsync syncs the saved file to disk, so that it survives a power failure.
func fsync(path string) error {
	var errs []error
	for _, p := range []string{path, filepath.Dir(path)} {
		f, err := os.Open(p)
		if err != nil {
			return err
		}
		errs = append(errs, f.Sync(), f.Close())
	}
	return errors.Join(errs...)
}

// Save writes a set to a file for Load, and syncs it.
func Save(path string, key sealed.Key, set model.AssignmentSet) error {
	if err := new(encoder).save(path, key, set); err != nil {
		return err
	}
	return fsync(path)
}

// Load reads the file of the last assignment set. The error is os.ErrNotExist if there is none.
func Load(path string, key sealed.Key) (model.AssignmentSet, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return model.AssignmentSet{}, err
	}
	body, err := unpack(b, key)
	if err != nil {
		return model.AssignmentSet{}, fmt.Errorf("%s: %w", path, err)
	}
	var m pb.Assignments
	if err := proto.Unmarshal(body, &m); err != nil {
		return model.AssignmentSet{}, fmt.Errorf("%s: %w", path, err)
	}
	set, err := wire.AssignmentSetFromProto(&m)
	if err != nil {
		return model.AssignmentSet{}, fmt.Errorf("%s: %w", path, err)
	}
	return set, nil
}

// unpack returns the body in a file of any form.
func unpack(b []byte, key sealed.Key) ([]byte, error) {
	if rest, ok := bytes.CutPrefix(b, []byte(magicSealed)); ok {
		return key.Open(rest)
	}
	b, ok := bytes.CutPrefix(b, []byte(magic))
	if !ok {
		b, ok = bytes.CutPrefix(b, []byte(magicEncrypted))
	}
	if !ok || len(b) < sha256.Size {
		return nil, errors.New("it is not a file of assignments")
	}
	body := b[sha256.Size:]
	if sha256.Sum256(body) != [sha256.Size]byte(b[:sha256.Size]) {
		return nil, errors.New("it is damaged: its digest does not match")
	}
	return body, nil
}
