package doctor

// Containerd tells whether the daemon can run images.
type Containerd struct {
	Version, Err string // one of them is set
	Needed       bool   // the node is known to run images
}

func containers(f Facts) []Finding {
	switch c := f.Containerd; {
	case c == nil:
		return nil
	case c.Err == "":
		return []Finding{{Check: "containers", Verdict: OK, Found: "images run on containerd " + c.Version}}
	case c.Needed:
		return one("containers", Wrong, "images cannot start here: "+c.Err,
			"`systemctl restart containerd`; if the node is to run no images, restart the daemon")
	default:
		return []Finding{{
			Check: "containers", Verdict: Note, Found: "images cannot start here: " + c.Err,
			Cure: "install and start containerd (apt install containerd), or set the daemon's --containerd",
		}}
	}
}
