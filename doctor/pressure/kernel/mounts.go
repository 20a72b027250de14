package kernel

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/model"
)

// asking lets a hung file system block only one thread for each mount.
var asking singleflight.Group

// ofMounts checks the file systems to which a task may write. It writes nothing, because they have users' data.
func ofMounts(pid int, spec model.TaskSpec) (out []pressure.Symptom) {
	root := rootdir.Of(pid)
	mounts := slices.Clone(spec.Mounts)
	ownShm := slices.ContainsFunc(mounts, func(m model.Mount) bool { return m.Target == pressure.SharedMemory })
	if spec.Container != nil {
		mounts = append(mounts, model.Mount{Type: model.MountBind, Target: "/"})
	}
	for _, m := range mounts {
		ask := func() (any, error) { return ofMount(root, m), nil }
		select {
		case r := <-asking.DoChan(string(root)+m.Target, ask):
			out = append(out, r.Val.([]pressure.Symptom)...)
		case <-time.After(lasting):
			return append(out, pressure.Symptom{Kind: pressure.Hung, Subject: m.Target})
		}
	}
	if spec.Container != nil && !ownShm { // never Full, because a program may take all of it on purpose
		ask := func() (any, error) { return root.Statfs(pressure.SharedMemory) }
		select {
		case r := <-asking.DoChan(string(root)+" shm", ask):
			out = append(out, nearlyFull(pressure.SharedMemory, r.Val.(unix.Statfs_t))...)
		case <-time.After(lasting):
		}
	}
	return out
}

func ofMount(root rootdir.Root, m model.Mount) []pressure.Symptom {
	switch st, err := root.Statfs(m.Target); {
	case errors.Is(err, unix.ESTALE), errors.Is(err, unix.EIO), errors.Is(err, unix.ENOTCONN):
		return []pressure.Symptom{{Kind: pressure.Hung, Subject: m.Target}}
	case err != nil || m.ReadOnly:
	case st.Flags&unix.ST_RDONLY != 0:
		if m.Type == model.MountVolume { // binds of read-only paths seldom say so
			return []pressure.Symptom{{Kind: pressure.ReadOnly, Subject: m.Target}}
		}
	case st.Blocks > 0 && st.Bavail == 0, st.Files > 0 && st.Ffree == 0:
		return []pressure.Symptom{{Kind: pressure.Full, Subject: m.Target}}
	default:
		// The node's own disk would give a note for each service. An overlay has another id, but the same size.
		top, _ := root.Statfs("/")
		if onNodesDisk := top.Blocks == st.Blocks; !onNodesDisk {
			return nearlyFull(m.Target, st)
		}
	}
	return nil
}

func nearlyFull(target string, st unix.Statfs_t) []pressure.Symptom {
	used := st.Blocks - min(st.Bfree, st.Blocks)
	share := max(percent(used, used+st.Bavail), percent(st.Files-min(st.Ffree, st.Files), st.Files))
	if share < pressure.Nearly {
		return nil
	}
	return []pressure.Symptom{{Kind: pressure.NearFull, Subject: target, Amount: share}}
}
