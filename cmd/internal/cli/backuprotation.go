package cli

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// backupSuffix is the time layout of the end of a rotated backup's name. Such names sort by time.
const backupSuffix = "20060102T150405.000Z.backup"

// rotateBackups adds a backup to dir, and then deletes the oldest until keep are left. It returns the new file. The
// names include the cluster's id, so that a new cluster does not delete the backups of a lost one.
func rotateBackups(dir string, h *pb.BackupHeader, keep int, write func(io.Writer) error) (string, error) {
	if err := makeDirs(dir); err != nil {
		return "", fmt.Errorf("cannot keep backups in %s: %w", dir, errors.Unwrap(err))
	}
	earlier, err := os.ReadDir(dir) // without the new one, which must stay even if the clock was set back
	if err != nil {
		return "", err
	}
	prefix := "swarmnet-" + url.PathEscape(model.ShortID(h.GetClusterId())) + "-"
	name := prefix + h.GetCreatedAt().AsTime().Format(backupSuffix)
	file := filepath.Join(dir, name)
	if err := writeNew(file, write); err != nil {
		return "", err
	}
	earlier = slices.DeleteFunc(earlier, func(e os.DirEntry) bool {
		suffix, ours := strings.CutPrefix(e.Name(), prefix)
		_, err := time.Parse(backupSuffix, suffix)
		return !ours || err != nil || e.Name() == name
	})
	for _, e := range earlier[:max(len(earlier)+1-keep, 0)] {
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("%s is complete, but an old backup cannot be deleted: %w", file, err)
		}
	}
	return file, nil
}
