package daemon

import (
	"cmp"
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// imageDiskCheckInterval is the interval at which the disk with the images is measured.
	imageDiskCheckInterval = 4 * time.Second
	// lowDiskSweepInterval is the interval of sweepImages while that disk is low on space.
	lowDiskSweepInterval = time.Minute
)

// watchImageDisk wakes sweepImages while the disk with the images is low on space or inodes, until ctx ends.
func (d *daemon) watchImageDisk(ctx context.Context) error {
	var lastSweep time.Time
	for wake.Sleep(ctx, pulse.In(imageDiskCheckInterval)) {
		if d.containers.Version() == "" { // containerd does not answer
			continue
		}
		dir := cmp.Or(d.containers.ContentDir(ctx), d.cfg.DataDir)
		disk, _ := diskspace.Of(dir) // a disk of unknown size does not count as low
		wasLow := d.imageDiskLow.Swap(disk.Short())
		if disk.Short() && (!wasLow || time.Since(lastSweep) > lowDiskSweepInterval) {
			lastSweep = time.Now()
			wake.Up(d.imageSweepWake)
		}
	}
	return nil
}
