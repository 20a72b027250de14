package doctor

// Containerd tells whether the daemon can run images. One of the fields is set.
type Containerd struct{ Version, Err string }

func containers(f Facts) []Finding {
	switch c := f.Containerd; {
	case c == nil:
		return nil
	case c.Err == "":
		return []Finding{{Check: "containers", Verdict: OK, Found: "images run on containerd " + c.Version}}
	default:
		return []Finding{{
			Check: "containers", Verdict: Note, Found: "images cannot start here: " + c.Err,
			Cure: "install and start containerd (apt install containerd), or set the daemon's --containerd",
		}}
	}
}
