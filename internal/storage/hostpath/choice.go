package hostpath

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// A node records that it was chosen for the data of a path. The record outlives the service, the node's id and the
// folder, so a later service finds the current one among several copies, and a deploy notices if it is gone.

// leftPrefix begins the record of a path whose services have gone to another node.
const leftPrefix = "left for "

func recordFile(records, path string) string {
	return filepath.Join(records, fmt.Sprintf(".bind.%.12x", sha256.Sum256([]byte(path))))
}

func writeRecord(file string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	own := file + "." + rand.Text() // several requests may write one record at the same time
	if err := atomicfile.Write(own, text, 0o600, atomicfile.SyncFile); err != nil {
		return err
	}
	if err := os.Rename(own, file); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(file))
}

// writeChoice records that the node has a path's data from a time on, or that its services have left for another node.
func writeChoice(records, path string, at time.Time, leftFor string) error {
	text := at.UTC().Format(time.RFC3339Nano)
	if leftFor != "" {
		text = leftPrefix + leftFor
	}
	return writeRecord(recordFile(records, path), []byte(text))
}

// readChoice returns the time of the last choice, or the name of the node for which the services have left.
func readChoice(records, path string) (at time.Time, leftFor string) {
	text, _ := os.ReadFile(recordFile(records, path)) // most paths have none
	at, _ = time.Parse(time.RFC3339Nano, string(text))
	_, leftFor, _ = strings.Cut(string(text), leftPrefix)
	return at, leftFor
}
