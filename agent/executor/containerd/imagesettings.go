package containerd

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/model"
)

// dockerSettings has the settings that Docker adds to the configuration of an image.
type dockerSettings struct {
	Shell       []string `json:",omitempty"`
	Healthcheck struct {
		Test                                          []string
		Interval, Timeout, StartPeriod, StartInterval time.Duration
		Retries                                       int32
	} `json:",omitzero"`
}

// imageConfig decodes both parts of an image's configuration from one read.
type imageConfig struct {
	standard *oci.Image
	docker   dockerSettings
}

func (c *imageConfig) UnmarshalJSON(text []byte) error {
	// An image with malformed settings can still be listed and saved. The start of a container reports them.
	_ = json.Unmarshal(text, &struct{ Config *dockerSettings }{&c.docker})
	return json.Unmarshal(text, c.standard)
}

// checkTimes returns the numbers of the image's HEALTHCHECK.
func (c dockerSettings) checkTimes() model.ImageCheck {
	h := c.Healthcheck
	return model.ImageCheck{
		Interval: max(0, h.Interval), Timeout: max(0, h.Timeout), Retries: uint32(max(0, h.Retries)),
		StartPeriod: max(0, h.StartPeriod), StartInterval: max(0, h.StartInterval),
	}
}

// check returns the image's HEALTHCHECK with a task's changes and Docker's defaults, or nil.
func (c dockerSettings) check(changes model.ImageCheck) *model.HealthCheck {
	h := c.Healthcheck
	if changes.Off || len(h.Test) < 2 || h.Test[0] != "CMD" && h.Test[0] != "CMD-SHELL" {
		return nil
	}
	command := h.Test[1:]
	if h.Test[0] == "CMD-SHELL" {
		command = slices.Concat(c.Shell, command)
		if len(c.Shell) == 0 {
			command = append([]string{"/bin/sh", "-c"}, command...)
		}
	}
	image := c.checkTimes()
	return &model.HealthCheck{
		Command:       command,
		Interval:      cmp.Or(changes.Interval, image.Interval, 30*time.Second),
		Timeout:       cmp.Or(changes.Timeout, image.Timeout, 30*time.Second),
		Retries:       cmp.Or(changes.Retries, image.Retries, 3),
		StartPeriod:   cmp.Or(changes.StartPeriod, image.StartPeriod),
		StartInterval: cmp.Or(changes.StartInterval, image.StartInterval),
	}
}

// maxExposed bounds the ports that are watched, because they must fit into a message of the shim.
const maxExposed = 64

// exposedPorts returns the lowest TCP ports of an image's EXPOSE.
func exposedPorts(image oci.ImageConfig) (ports []uint16) {
	for text := range image.ExposedPorts {
		if n, err := strconv.ParseUint(strings.TrimSuffix(text, "/tcp"), 10, 16); err == nil && n > 0 {
			ports = append(ports, uint16(n))
		}
	}
	slices.Sort(ports)
	return ports[:min(len(ports), maxExposed)]
}
