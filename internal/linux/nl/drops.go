package nl

// Drops counts the packets that an interface has dropped.
type Drops struct{ Receive, Transmit uint64 }

// Drops returns the counters of all interfaces of the namespace, by name.
func (c *Conn) Drops() (map[string]Drops, error) {
	links, err := dump("links", c.h.LinkList)
	out := map[string]Drops{}
	for _, l := range links {
		if a := l.Attrs(); a.Statistics != nil {
			out[a.Name] = Drops{a.Statistics.RxDropped, a.Statistics.TxDropped}
		}
	}
	return out, err
}
