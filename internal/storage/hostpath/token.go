package hostpath

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The type of a file system does not tell who shares it. So all nodes try to create a file of one name, with a random
// token. On shared storage only one succeeds, and the others read its token.

const (
	tokenPrefix = ".swarmnet-test-"
	tokenBytes  = 16
	// tokenLife ends a test whose manager has failed.
	tokenLife = 15 * time.Second
	// A node may find the file before its creator has written the token.
	readAttempts = 20
	readPause    = 50 * time.Millisecond
)

// tokenFile returns the file for one path of a request. It is in the nearest directory that exists.
func tokenFile(req *pb.FindPathsRequest, i int) string {
	dir := req.GetPaths()[i]
	for dir != filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			break
		}
		dir = filepath.Dir(dir)
	}
	return filepath.Join(dir, fmt.Sprintf("%s%d-%d", tokenPrefix, req.GetTime().AsTime().UnixNano(), i))
}

func placeTokens(req *pb.FindPathsRequest, details []*pb.PathDetails) {
	for i, d := range details {
		if !d.GetSpecial() {
			d.Storage = placeToken(tokenFile(req, i))
		}
	}
}

// placeToken returns the token of a file, which it creates if no other node has. It returns "" if that fails.
func placeToken(file string) string {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return readToken(file)
	}
	if err != nil {
		return ""
	}
	time.AfterFunc(tokenLife, func() { _ = os.Remove(file) })
	token := rand.Text()[:tokenBytes]
	_, err = f.WriteString(token)
	if errors.Join(err, f.Close()) != nil {
		return ""
	}
	return fmt.Sprintf("%x", token)
}

func readToken(file string) string {
	token := make([]byte, tokenBytes)
	for range readAttempts {
		// Tasks write to this directory, so a link must not lead out of it.
		if f, err := os.OpenInRoot(filepath.Split(file)); err == nil {
			_, err = io.ReadFull(f, token)
			if errors.Join(err, f.Close()) == nil {
				return fmt.Sprintf("%x", token)
			}
		}
		time.Sleep(readPause)
	}
	return ""
}

func removeTokens(req *pb.FindPathsRequest) {
	for i := range req.GetPaths() {
		_ = os.Remove(tokenFile(req, i)) // another node may have been faster
	}
}
