package cni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/types"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// callTimeout bounds one ADD, DEL or CHECK of a whole list.
const callTimeout = 15 * time.Second

// Config is the configuration of a Driver.
type Config struct {
	// Dir has the state that must survive a reboot: the list of attachments, and libcni's cache of results.
	Dir    string
	Logger *slog.Logger
}

// Driver calls CNI plugins, in the network namespace of its process. Several goroutines may use it, but only one at a
// time for the same sandbox.
type Driver struct {
	cfg Config
	now func() time.Time

	mu      sync.Mutex
	checked map[string]bool      // attachments that this process has created or checked, by file
	failed  map[string]failedDel // by file
}

// New returns a driver. It calls no plugin yet.
func New(cfg Config) *Driver {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Driver{cfg: cfg, now: time.Now, checked: map[string]bool{}, failed: map[string]failedDel{}}
}

func (d *Driver) lib(w driver.Wish) (*libcni.CNIConfig, *libcni.NetworkConfigList, error) {
	l, err := parse([]byte(w.Conf), "")
	return libcni.NewCNIConfigWithCacheDir(BinDirs(w.BinDir), d.cfg.Dir, exec()), l, err
}

// Attach lets the plugins create an interface in a sandbox's namespace, whose path is netns, and returns its
// attributes. An existing interface is not changed, even if w is different. made is true if the interface is new. If
// a plugin fails, the changes are undone. Attach adds its changes to the plan of the context. If the plan is dry, it
// changes nothing.
func (d *Driver) Attach(ctx context.Context, sandbox, ifname, netns string, w driver.Wish) (g driver.Given, made bool, err error) {
	old, noted, err := d.read(sandbox, ifname)
	if err != nil {
		return g, false, err
	}
	if noted {
		if g, ok := d.adopt(ctx, old, netns, w); ok {
			return g, false, nil
		}
	}
	p := plan.From(ctx)
	p.Add("link %s type cni network %s", ifname, w.Name)
	if p.IsDry() {
		return g, false, nil
	}
	if noted {
		// The old attachment may still hold resources: it was interrupted, its interface was deleted, or it is from
		// before a reboot.
		if err := d.detach(ctx, old); err != nil {
			return g, false, err
		}
	}
	r := record{Sandbox: sandbox, Interface: ifname, Netns: netns, Wish: w}
	if err := d.write(r); err != nil {
		return g, false, err
	}
	if g, err = d.add(ctx, r); err != nil {
		if ctx.Err() != nil {
			return g, false, err // the daemon is ending; the next one undoes the changes
		}
		if undo := d.detach(ctx, r); undo != nil {
			d.cfg.Logger.Warn("what a failed CNI ADD left cannot be undone, trying again later", "sandbox", sandbox, "err", undo)
		}
		return g, false, err
	}
	d.note(r)
	return g, true, nil
}

func (d *Driver) add(ctx context.Context, r record) (driver.Given, error) {
	refused := func(err error) (driver.Given, error) {
		return driver.Given{}, &driver.Refusal{Text: fmt.Sprintf("network %s: %s", r.Wish.Name, oneLine(detailed(err)))}
	}
	lib, l, err := d.lib(r.Wish)
	if err != nil {
		return refused(err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	res, err := lib.AddNetworkList(ctx, l, r.runtime())
	if err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("its plugins took longer than %s: %w", callTimeout, err)
		}
		return refused(err)
	}
	mac, there, err := link(r.Netns, r.Interface)
	switch {
	case err != nil:
		return refused(err)
	case !there:
		return refused(fmt.Errorf("its plugins made no interface %s in the container", r.Interface))
	}
	g, err := given(res, r.Interface, mac)
	if err != nil {
		return refused(err)
	}
	return g, nil
}

// adopt returns the attributes of an existing attachment if it is valid.
func (d *Driver) adopt(ctx context.Context, r record, netns string, w driver.Wish) (driver.Given, bool) {
	if r.Netns != netns || r.Wish.Network != w.Network {
		return driver.Given{}, false
	}
	mac, there, err := link(netns, r.Interface)
	if err != nil || !there {
		return driver.Given{}, false
	}
	lib, l, err := d.lib(r.Wish)
	if err != nil {
		return driver.Given{}, false
	}
	res, err := lib.GetNetworkListCachedResult(l, r.runtime())
	if err != nil || res == nil {
		return driver.Given{}, false
	}
	g, err := given(res, r.Interface, mac)
	if err != nil {
		return driver.Given{}, false
	}
	if d.note(r) {
		return g, true
	}
	// An attachment of an earlier daemon is checked. But it is not removed if the check fails, because it may be in
	// use.
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := lib.CheckNetworkList(ctx, l, r.runtime()); err != nil && !errors.Is(err, libcni.ErrorCheckNotSupp) {
		d.cfg.Logger.Warn("CNI CHECK finds fault", "network", r.Wish.Name, "sandbox", r.Sandbox, "interface", r.Interface, "err", oneLine(detailed(err)))
	}
	return g, true
}

// note records that this process knows an attachment, and returns whether it did before.
func (d *Driver) note(r record) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := d.file(r.Sandbox, r.Interface)
	was := d.checked[key]
	d.checked[key] = true
	return was
}

// Keep removes the attachments of a sandbox for which wanted returns false.
func (d *Driver) Keep(ctx context.Context, sandbox string, wanted func(ifname string, w driver.Wish) bool) error {
	all, err := d.records(sandbox)
	errs, pause := []error{err}, mostPauseRunning
	if wanted == nil {
		pause = mostPause
	}
	for _, r := range all {
		if wanted != nil && wanted(r.Interface, r.Wish) {
			continue
		}
		p := plan.From(ctx)
		p.Remove("link %s type cni network %s", r.Interface, r.Wish.Name)
		if !p.IsDry() {
			errs = append(errs, d.detachPaced(ctx, r, pause))
		}
	}
	return errors.Join(errs...)
}

// Detach removes all attachments of a sandbox. If one cannot be removed, it stays recorded, and Sandboxes still
// returns the sandbox.
func (d *Driver) Detach(ctx context.Context, sandbox string) error { return d.Keep(ctx, sandbox, nil) }

// detach calls DEL and deletes the record of the attachment.
func (d *Driver) detach(ctx context.Context, r record) error {
	lib, l, err := d.lib(r.Wish)
	if err != nil {
		return err
	}
	rt := r.runtime()
	if _, err := os.Stat(r.Netns); errors.Is(err, fs.ErrNotExist) {
		rt.NetNS = "" // SPEC.md, DEL: the namespace may no longer exist
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := lib.DelNetworkList(ctx, l, rt); err != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("its plugins took longer than %s: %w", callTimeout, err)
		}
		err = fmt.Errorf("network %s: %s", r.Wish.Name, oneLine(detailed(err)))
		if !errors.Is(ctx.Err(), context.Canceled) {
			d.noteFailure(r, err)
		}
		return err
	}
	d.mu.Lock()
	delete(d.failed, d.file(r.Sandbox, r.Interface))
	delete(d.checked, d.file(r.Sandbox, r.Interface))
	d.mu.Unlock()
	return d.forget(r)
}

// detailed adds the details of a plugin's error to its message.
func detailed(err error) error {
	var e *types.Error
	if errors.As(err, &e) && e.Details != "" {
		return fmt.Errorf("%w (%s)", err, e.Details)
	}
	return err
}

// link returns the MAC address of an interface in a namespace, and whether it exists.
func link(netns, name string) (mac [6]byte, there bool, err error) {
	c, err := nl.Open(netns)
	if err != nil {
		return mac, false, err
	}
	defer c.Close()
	l, there, err := c.Link(name)
	return l.MAC, there, err
}
