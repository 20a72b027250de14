package parse

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// AllGPUs is the Count of a request for all devices.
const AllGPUs = -1

// GPURequest is Docker's request for devices.
type GPURequest struct {
	Driver string
	Count  int
	IDs    []string
}

// Devices returns the CDI names for a request. A count stands for the first indexes.
func (r GPURequest) Devices() (names []string, err error) {
	kinds := map[string]string{"": "nvidia.com/gpu=", "nvidia": "nvidia.com/gpu=", "amd": "amd.com/gpu=", "cdi": ""}
	kind, known := kinds[r.Driver]
	ids := r.IDs
	switch {
	case !known:
		return nil, fmt.Errorf("driver %.40q does not exist: nvidia, amd and cdi do", r.Driver)
	case r.Count < AllGPUs || r.Count > model.MaxCDIDevices:
		return nil, errCount
	case r.Count != 0 && len(ids) > 0:
		return nil, errors.New("it has both a count and device ids: keep one")
	case kind == "" && len(ids) == 0:
		return nil, errors.New("the driver cdi needs device ids, such as nvidia.com/gpu=all")
	case r.Count == AllGPUs:
		ids = []string{"all"}
	}
	for i := range r.Count {
		ids = append(ids, strconv.Itoa(i))
	}
	for _, id := range ids {
		if !model.IsCDIDevice(id) {
			id = kind + id
		}
		if err := model.ValidateCDIDevice(id); err != nil {
			return nil, err
		}
		names = append(names, id)
	}
	return names, nil
}

var errCount = fmt.Errorf("expected all, or a number of devices up to %d", model.MaxCDIDevices)

// GPUCount parses a number of devices, or the word all.
func GPUCount(s string) (int, error) {
	if s == "all" {
		return AllGPUs, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, errCount
	}
	return n, nil
}

// GPUs returns the CDI names for a value of --gpus. Unlike in Docker, a list of devices needs no inner quotes.
func GPUs(s string) ([]string, error) {
	syntax := errors.New("expected all, a number, or device=ID[,ID], and optionally driver=nvidia|amd")
	fields, err := csv.NewReader(strings.NewReader(s)).Read()
	if err != nil || strings.ContainsAny(s, "\r\n") {
		return nil, syntax
	}
	values := map[string][]string{}
	key := "count"
	for _, field := range fields {
		if name, rest, named := strings.Cut(field, "="); named {
			key = name
			field = rest
		}
		if !slices.Contains([]string{"count", "device", "driver", "capabilities"}, key) {
			return nil, syntax
		}
		values[key] = append(values[key], strings.Split(field, ",")...)
	}
	r := GPURequest{Driver: strings.Join(values["driver"], ","), IDs: values["device"]}
	if count, given := values["count"]; given {
		r.Count, err = GPUCount(strings.Join(count, ","))
	} else if len(r.IDs) == 0 {
		r.Count = 1 // as in Docker
	}
	if err != nil {
		return nil, syntax
	}
	return r.Devices()
}

// GPUsOfRuntime returns the CDI names that a container with an environment gets from Docker's runtime of that name.
func GPUsOfRuntime(runtime string, env []string) ([]string, error) {
	switch runtime {
	case "", "runc", "io.containerd.runc.v2":
		return nil, nil
	case "nvidia":
	case "crun":
		return nil, errors.New(`runtime "crun" is chosen for a whole node: set its daemon's --oci-runtime`)
	default:
		return nil, fmt.Errorf("runtime %.40q does not exist: runc and nvidia do", runtime)
	}
	visible := "all"
	for _, variable := range env {
		if list, ok := strings.CutPrefix(variable, "NVIDIA_VISIBLE_DEVICES="); ok {
			visible = list
		}
	}
	if slices.Contains([]string{"", "none", "void"}, visible) {
		return nil, nil
	}
	return GPURequest{IDs: strings.Split(visible, ",")}.Devices()
}

// DeviceUnion returns the names of several lists, sorted and each once.
func DeviceUnion(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
