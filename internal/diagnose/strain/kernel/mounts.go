package kernel

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/diagnose/strain"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
)

// asking lets a hung file system block only one thread for each mount.
var asking singleflight.Group

// ofMounts checks the file systems to which a task may write. It writes nothing, because they have users' data.
func ofMounts(pid int, spec swarmnet.TaskSpec) (out []strain.Strain) {
	root := rootdir.Of(pid)
	mounts := slices.Clone(spec.Mounts)
	ownShm := slices.ContainsFunc(mounts, func(m swarmnet.Mount) bool { return m.Target == strain.SharedMemory })
	if spec.Container != nil {
		mounts = append(mounts, swarmnet.Mount{Type: swarmnet.MountBind, Target: "/"})
	}
	for _, m := range mounts {
		ask := func() (any, error) { return ofMount(root, m), nil }
		select {
		case r := <-asking.DoChan(string(root)+m.Target, ask):
			out = append(out, r.Val.([]strain.Strain)...)
		case <-time.After(lasting):
			return append(out, strain.Strain{Kind: strain.Hung, Subject: m.Target})
		}
	}
	if spec.Container != nil && !ownShm { // never Full, because a program may take all of it on purpose
		ask := func() (any, error) { return root.Statfs(strain.SharedMemory) }
		select {
		case r := <-asking.DoChan(string(root)+" shm", ask):
			out = append(out, nearlyFull(strain.SharedMemory, r.Val.(unix.Statfs_t))...)
		case <-time.After(lasting):
		}
	}
	return out
}

func ofMount(root rootdir.Root, m swarmnet.Mount) []strain.Strain {
	switch st, err := root.Statfs(m.Target); {
	case errors.Is(err, unix.ESTALE), errors.Is(err, unix.EIO), errors.Is(err, unix.ENOTCONN):
		return []strain.Strain{{Kind: strain.Hung, Subject: m.Target}}
	case err != nil || m.ReadOnly:
	case st.Flags&unix.ST_RDONLY != 0:
		if m.Type == swarmnet.MountVolume { // binds of read-only paths seldom say so
			return []strain.Strain{{Kind: strain.ReadOnly, Subject: m.Target}}
		}
	case st.Blocks > 0 && st.Bavail == 0, st.Files > 0 && st.Ffree == 0:
		return []strain.Strain{{Kind: strain.Full, Subject: m.Target}}
	default:
		// The node's own disk would give a note for each service. An overlay has another id, but the same size.
		top, _ := root.Statfs("/")
		if onNodesDisk := top.Blocks == st.Blocks; !onNodesDisk {
			return nearlyFull(m.Target, st)
		}
	}
	return nil
}

func nearlyFull(target string, st unix.Statfs_t) []strain.Strain {
	used := st.Blocks - min(st.Bfree, st.Blocks)
	share := max(percent(used, used+st.Bavail), percent(st.Files-min(st.Ffree, st.Files), st.Files))
	if share < strain.Nearly {
		return nil
	}
	return []strain.Strain{{Kind: strain.NearFull, Subject: target, Amount: share}}
}
