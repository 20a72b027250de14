package kernelwatch

import (
	"cmp"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// devices finds the network or the sandbox of an event in the fabric. Most events only have the index of a device.
type devices struct {
	fabric string

	mu sync.Mutex
	by map[int]device
}

// device is an interface in the fabric. The zero value stands for one that is gone.
type device struct {
	name    string
	sandbox string // of a port
}

// port reports whether the device leads to a sandbox. A port is created first and gets its alias later.
func (d device) port() bool { return d.sandbox != "" || strings.HasPrefix(d.name, "ve") }

// network returns the network of a bridge or a VXLAN device.
func (d device) network() (model.VNI, bool) { return overlay.NetworkOfDevice(d.name) }

func (ds *devices) forgetAll() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	clear(ds.by)
}

// classify adds the part that an event concerns to c. If that is uncertain, it is the whole node.
func (ds *devices) classify(e nl.Event, c *Change) {
	if e.Index == 0 {
		c.Tables, c.Node = e.Table, !e.Table
		return
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	concerned := []device{ds.of(e)}
	if e.Master != 0 { // a port may have taken an FDB entry from the VXLAN device
		concerned = append(concerned, ds.of(nl.Event{Index: e.Master}))
	}
	for _, d := range concerned {
		if vni, ok := d.network(); ok {
			c.Networks = union(c.Networks, map[model.VNI]bool{vni: true})
			c.Routes = !e.Neighbour // a device that goes down loses its routes without an event
		} else if d.name != "" && !d.port() { // a device that is gone has an event with its name, too
			c.Node = true
		}
		if d.sandbox != "" {
			c.Sandboxes = map[string]bool{d.sandbox: true}
		}
	}
}

// of returns the device of an event, and updates the cache.
func (ds *devices) of(e nl.Event) device {
	d, known := ds.by[e.Index]
	owner := sandbox.OwnerOfPort(e.Alias)
	if !e.Gone && owner == "" && (!known || e.Link && d.port() && d.sandbox == "") {
		d = ds.ask(e.Index)
	}
	d = device{cmp.Or(e.Name, d.name), cmp.Or(owner, d.sandbox)}
	ds.by[e.Index] = d
	if e.Gone || d.name == "" || d.name == unreadable {
		delete(ds.by, e.Index)
	}
	return d
}

// unreadable is the name of a device if the kernel cannot be asked. No interface can have it.
const unreadable = "/"

func (ds *devices) ask(index int) device {
	c, err := nl.Open(ds.fabric)
	if err != nil {
		return device{name: unreadable}
	}
	defer c.Close()
	l, _ := c.LinkByIndex(index) // it may be gone
	return device{l.Name, sandbox.OwnerOfPort(l.Alias)}
}
