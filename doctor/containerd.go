package doctor

// Containerd tells whether the daemon can run images.
type Containerd struct {
	Version, Err string // one of them is set
	Needed       bool   // the node is known to run images
	Install      string // how to install containerd on this host; empty if it is installed

	Snapshotter    string // stores the files of new containers
	Fallback       string // the reason why that is not overlayfs, unless it is configured
	SnapshotterErr string // the reason why it does not work

	Crun              bool   // starts the containers, instead of runc
	CrunErr, CrunCure string // the reason why it cannot, and the fix
}

func containers(f Facts) []Finding {
	switch c := f.Containerd; {
	case c == nil:
		return nil
	case c.Err == "":
		return []Finding{c.running()}
	case c.Needed:
		return one("containers", Wrong, "images cannot start here: "+c.Err,
			"`systemctl restart containerd`; if this node no longer needs containerd, "+
				"restart the swarmnet daemon instead")
	default:
		cure := "`systemctl start containerd`, or give its socket with the daemon's --containerd"
		if c.Install != "" {
			cure = c.Install + "; then " + cure
		}
		return []Finding{{Check: "containers", Verdict: Note, Found: "images cannot start here: " + c.Err, Cure: cure}}
	}
}

// running returns the finding for a containerd that answers.
func (c Containerd) running() Finding {
	const needsOverlay = "run `modprobe overlay`, put containerd's directory on ext4 or XFS, and restart containerd"
	found := "images run on containerd " + c.Version
	if c.CrunErr != "" {
		cure := c.CrunCure + "; or set the daemon's --oci-runtime to runc"
		return Finding{"containers", Wrong, "images cannot start here: " + c.CrunErr, cure}
	}
	if c.Crun {
		found += " and crun"
	}
	if c.SnapshotterErr != "" {
		cure := "enable the native snapshotter in containerd's configuration"
		if c.Snapshotter == "overlayfs" {
			cure = "set the daemon's --snapshotter to auto, or " + needsOverlay
		}
		return Finding{"containers", Wrong, "images cannot start here: " + c.SnapshotterErr, cure}
	}
	if c.Snapshotter == "native" {
		found += " with the native snapshotter, which copies all files for each layer and container"
	}
	if c.Fallback != "" {
		return Finding{"containers", Note, found + ": " + c.Fallback, needsOverlay + "; or set --snapshotter native"}
	}
	return Finding{Check: "containers", Verdict: OK, Found: found}
}
