package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// File is the name of the ledger in the directory of the volumes. It exists only while there are volumes.
const File = ".inventory.json"

// SpareSuffix makes the path of a second copy of the ledger from that directory. The first goes with the volumes' disk
// to another host. The second tells what is missing if that disk is not mounted.
const SpareSuffix = ".json"

func files(store Store) (inside, spare string) {
	return store.VolumePath(File), store.VolumePath("") + SpareSuffix
}

// newerFile returns the copy of the ledger that was written last. Older releases write only the first.
func newerFile(store Store) string {
	inside, spare := files(store)
	second, err := os.Stat(spare)
	if err != nil {
		return inside
	}
	if first, err := os.Stat(inside); err == nil && !first.ModTime().Before(second.ModTime()) {
		return inside
	}
	return spare
}

const (
	// checkEvery is the interval at which the inventory looks for changes that bypass the daemon.
	checkEvery = 4 * time.Second
	// scanTime limits the time in which one step reads directories.
	scanTime = 2 * time.Second
)

// Inventory steps the ledger of a node's Store, and saves it.
type Inventory struct {
	store Store
	log   *slog.Logger
	wake  chan struct{}

	stepping sync.Mutex
	ledger   Ledger
	unsaved  bool
	verdicts verdicts

	mu       sync.Mutex // never held while the disk is read
	uses     Uses
	send     func([]model.VolumeReport)    // nil before Start
	pristine map[string]model.VolumeReport // the last reports of those volumes
}

// Open reads the ledger of a store. Without one, the last writers are unknown.
func Open(store Store, log *slog.Logger) *Inventory {
	v := &Inventory{store: store, log: log, wake: make(chan struct{}, 1), pristine: map[string]model.VolumeReport{}}
	v.verdicts = verdicts{
		store: store, done: v.poke, byName: map[string]*examination{}, slots: make(chan struct{}, examinationsAtOnce),
	}
	text, err := os.ReadFile(newerFile(store))
	if err == nil {
		err = json.Unmarshal(text, &v.ledger)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the inventory of the volumes: their last writers are unknown", "err", err)
		v.ledger = Ledger{}
	}
	return v
}

// Join is Ledger.Join. It must precede Start.
func (v *Inventory) Join(cluster model.ClusterID, self Identity) []model.NodeID {
	v.unsaved = true
	return v.ledger.Join(cluster, self)
}

// Start passes the reports of all volumes to send, which gets all changes from then on.
func (v *Inventory) Start(ctx context.Context, send func([]model.VolumeReport)) {
	v.stepping.Lock()
	v.mu.Lock()
	v.send = send
	v.mu.Unlock()
	v.publish(v.ledger.Reports())
	v.stepping.Unlock()
	v.step(ctx)
}

// Run keeps the ledger up to date until ctx ends.
func (v *Inventory) Run(ctx context.Context) {
	defer func() { v.step(context.WithoutCancel(ctx)) }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.wake:
		case <-time.After(pulse.In(checkEvery)):
		}
		began := time.Now()
		v.step(context.WithoutCancel(ctx))
		select { // a prune of many volumes must not save the ledger for each
		case <-ctx.Done():
		case <-time.After(min(4*time.Since(began), time.Second)):
		}
	}
}

func (v *Inventory) step(ctx context.Context) {
	v.stepping.Lock()
	defer v.stepping.Unlock()
	if v.send == nil { // Start takes the first step
		return
	}
	v.mu.Lock()
	uses := v.uses.Take()
	v.mu.Unlock()
	v.verdicts.listInUse(uses)
	ctx, cancel := context.WithTimeout(ctx, scanTime)
	defer cancel()
	reports, changed := v.ledger.Step(disk{v.store, ctx, &v.verdicts}, uses, time.Now().UTC())
	v.verdicts.prune(&v.ledger)
	if reports != nil {
		v.publish(reports)
	}
	if changed || v.unsaved {
		err := v.save()
		if err != nil && changed {
			v.log.Warn("cannot save the inventory of the volumes, trying again", "err", err)
		}
		v.unsaved = err != nil
	}
}

func (v *Inventory) save() error {
	inside, spare := files(v.store)
	if len(v.ledger.Volumes)+len(v.ledger.Nodes) == 0 {
		return errors.Join(os.RemoveAll(inside), os.RemoveAll(spare))
	}
	text, err := json.Marshal(v.ledger)
	if err != nil {
		return err
	}
	if len(v.ledger.Volumes) == 0 { // the host's former ids still matter for its bind mounts
		err = os.RemoveAll(inside)
	} else {
		err = atomicfile.Write(inside, text, 0o600, atomicfile.SyncAndDir)
	}
	if errors.Is(err, fs.ErrNotExist) { // the directory of the volumes is missing
		err = nil
	}
	return errors.Join(err, atomicfile.Write(spare, text, 0o600, atomicfile.SyncAndDir))
}

func (v *Inventory) poke() { wake.Up(v.wake) }

// Follow is Uses.Follow. It does not wait for the disk.
func (v *Inventory) Follow(tasks map[model.TaskID]model.Task, runs func(model.TaskID) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.uses.Follow(tasks, runs, time.Now().UTC()) {
		v.poke()
	}
}

// Change is Uses.Change.
func (v *Inventory) Change(name string, change func(*Use)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.uses.Change(name, change)
	v.poke()
}

// Hold makes the steps skip a volume until release is called. A command holds a volume from before it deletes or
// replaces the directory until it has recorded that, because a step in between would report a loss of data.
func (v *Inventory) Hold(name string) (release func()) {
	v.stepping.Lock() // a step that has begun does not know of the hold
	defer v.stepping.Unlock()
	v.Change(name, func(u *Use) { u.holds++ })
	return func() { v.Change(name, func(u *Use) { u.holds-- }) }
}

// Entry returns the record of a volume, or the zero value.
func (v *Inventory) Entry(name string) Entry {
	v.stepping.Lock()
	defer v.stepping.Unlock()
	return v.ledger.Volumes[name]
}

// LacksData is Entry.LacksData for the disk as it is now.
func (v *Inventory) LacksData(name string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), scanTime)
	defer cancel()
	return v.settledEntry(name).LacksData(disk{Store: v.store, ctx: ctx}, name)
}

// settledEntry returns the entry of a volume between two steps.
func (v *Inventory) settledEntry(name string) Entry {
	v.stepping.Lock()
	defer v.stepping.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ledger.Volumes[name].told(v.uses.uses[name])
}
