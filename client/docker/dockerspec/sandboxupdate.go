package dockerspec

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/swarmnet/swarmnet/model"
)

// inResources begins the paths of a container's resources in its DockerForm.
const inResources = "Host.Resources."

// updatable are the resources that dockerd takes from an update.
const updatable = `BlkioWeight CPUShares NanoCPUs CPUPeriod CPUQuota CPURealtimePeriod CPURealtimeRuntime CpusetCpus
	CpusetMems Memory MemorySwap MemoryReservation`

// Update has new settings for a container. Those that are nil or empty stay as they are.
type Update struct {
	NanoCPUs, MemoryBytes, Pids *uint64
	Restart                     string // as for parse.Restart
	Form                        string // for UpdatedForm
}

// UpdateFromDocker translates an update of s, and returns notes on what has no effect. As for Docker, a zero value
// changes nothing, except in PidsLimit.
func UpdateFromDocker(d container.UpdateConfig, s model.SandboxSpec) (Update, []Note, error) {
	_, old := SandboxToDocker(s, container.Config{})
	var stored reader
	stored.unsupported(*old)
	r := reader{tolerated: stored.lacked}
	if d.MemorySwap > 0 && d.MemorySwap < cmp.Or(d.Memory, old.Memory) {
		r.refuse("MemorySwap", "it includes the memory, so it cannot be below that limit")
	}
	if d.NanoCPUs == 0 && (d.CPUQuota != 0 || d.CPUPeriod != 0) {
		d.CPUQuota = cmp.Or(d.CPUQuota, old.CPUQuota)
		d.CPUPeriod = cmp.Or(d.CPUPeriod, old.CPUPeriod)
	}
	h := container.HostConfig{Resources: d.Resources}
	limits := r.limits(h)
	r.unsupported(h)
	const recreate = ": create the container again"
	r.lacks(len(d.Ulimits) > 0 && !reflect.DeepEqual(d.Ulimits, old.Ulimits), "Ulimits", "update of ulimits"+recreate)
	r.lacks(len(d.Devices) > 0 && !slices.Equal(d.Devices, old.Devices), "Devices", "update of devices"+recreate)

	u := Update{MemoryBytes: unlessZero(limits.MemoryBytes), Form: updateForm(d.Resources)}
	if d.NanoCPUs != 0 || d.CPUQuota != 0 {
		u.NanoCPUs = &limits.NanoCPUs
	}
	if d.PidsLimit != nil {
		u.Pids = new(cmp.Or(limits.Pids, model.UnlimitedPids))
	}
	if p := d.RestartPolicy; p.Name != "" {
		r.restart(&s, p)
		u.Restart = string(p.Name)
		if p.MaximumRetryCount > 0 {
			u.Restart += fmt.Sprint(":", p.MaximumRetryCount)
		}
	}
	return u, r.notes, r.refusal
}

// updateForm returns the spellings of the resources that an update sets.
func updateForm(d container.Resources) string {
	setsCPUs := d.NanoCPUs != 0 || d.CPUQuota != 0
	var form []spelling
	for name := range strings.FieldsSeq(updatable) {
		v := reflect.ValueOf(d).FieldByName(name)
		replaced := setsCPUs && limitsCPUs(name) // one way to write the limit replaces the other
		if replaced || !v.IsZero() {
			form = append(form, spelling{Path: inResources + name, Written: encoded(v)})
		}
	}
	return encodeForm(form)
}

func limitsCPUs(name string) bool {
	return name == "NanoCPUs" || name == "CPUQuota" || name == "CPUPeriod"
}

// UpdatedForm returns the DockerForm of a container after an update from old to next. The spellings of changed settings
// are dropped, and those of added replace earlier ones.
func UpdatedForm(old, next model.SandboxSpec, added string) string {
	additions := decodeForm(added)
	form := slices.DeleteFunc(decodeForm(old.DockerForm), func(sp spelling) bool {
		replaced := slices.ContainsFunc(additions, func(o spelling) bool { return o.Path == sp.Path })
		return replaced || outdated(sp, old, next)
	})
	return encodeForm(append(form, additions...))
}

// outdated reports whether a spelling is about a setting that an update changes.
func outdated(sp spelling, old, next model.SandboxSpec) bool {
	was := old.Task.Resources.Limits
	is := next.Task.Resources.Limits
	switch name := strings.TrimPrefix(sp.Path, inResources); {
	case limitsCPUs(name):
		return was.NanoCPUs != is.NanoCPUs
	case name == "Memory":
		return was.MemoryBytes != is.MemoryBytes
	case name == "MemorySwap":
		swap, _ := strconv.ParseInt(string(sp.Written), 10, 64)
		fits := is.MemoryBytes != 0 && swap >= int64(is.MemoryBytes)
		return was.MemoryBytes != is.MemoryBytes && swap != -1 && !fits
	case name == "PidsLimit":
		return was.Pids != is.Pids
	case strings.HasPrefix(name, "Host.RestartPolicy."):
		return old.Task.Restart != next.Task.Restart
	}
	return false
}
