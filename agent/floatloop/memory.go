package floatloop

import (
	"encoding/json"
	"maps"
	"os"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/model"
)

// load returns the content of the file. Without it, the elections lose only the move and the handovers in progress.
func load(file string) (saved map[model.FloatingID]floating.Memory) {
	if b, err := os.ReadFile(file); err != nil || json.Unmarshal(b, &saved) != nil {
		return nil
	}
	return saved
}

// save writes the file if a memory has changed. It needs no fsync, because a reboot ends all that it describes.
func (r *run) save() {
	now := make(map[model.FloatingID]floating.Memory, len(r.addresses))
	for id, a := range r.addresses {
		now[id] = a.Memory()
	}
	if maps.Equal(now, r.saved) {
		return
	}
	r.saved = now
	b, err := json.Marshal(now)
	if err == nil {
		err = os.WriteFile(r.cfg.File, b, 0o600)
	}
	if err != nil {
		r.cfg.Logger.Warn("cannot save the state of the floating IPs", "err", err)
	}
}
