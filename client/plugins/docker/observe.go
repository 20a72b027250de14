package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
)

// Observe returns doctor's facts about the engine, or nil if none runs. It does not start one.
func Observe(ctx context.Context, cfg Config) *doctor.Docker {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	proc, d := procfs("/proc"), &doctor.Docker{Socket: cfg.Socket}
	engines := proc.engines()
	var info struct {
		ServerVersion string
		Swarm         struct{ LocalNodeState string }
	}
	var have []network
	a, err := newAPI(cfg.Socket), errNoEngine
	if exists(cfg.Socket) && !asleep(cfg.Socket) {
		err = a.call(ctx, http.MethodGet, "/info", nil, &info)
	}
	if err == nil {
		err = a.call(ctx, http.MethodGet, "/networks", nil, &have)
	}
	absent := errors.Is(err, errNoEngine) || errors.Is(err, syscall.ECONNREFUSED)
	late := errors.Is(err, context.DeadlineExceeded) // without a dockerd, that is swarmnet or Podman under load
	switch {
	case (absent || late) && len(engines) == 0:
		return nil
	case absent:
		d.Elsewhere = true
		return d
	case err != nil:
		d.Err = err.Error()
		return d
	}
	d.Version, d.InSwarm = info.ServerVersion, info.Swarm.LocalNodeState == "active"
	d.OwnMounts = slices.ContainsFunc(engines, func(pid string) bool { return !proc.shares(pid, "mnt") })
	if err := served(cfg); err != nil {
		d.Err = err.Error()
	}
	want, _ := cfg.Node.Networks()
	for _, n := range want {
		if !slices.ContainsFunc(have, func(h network) bool { return h.shows(n) }) {
			d.Missing = append(d.Missing, n.Spec.Name)
		}
	}
	return d
}

// served returns an error unless this process answers as the engine's driver.
func served(cfg Config) error {
	c, err := net.Dial("unix", cfg.driverSocket())
	if err != nil {
		return fmt.Errorf("the network driver does not answer: %w", err)
	}
	defer c.Close()
	if peerOf(c) != os.Getpid() {
		return fmt.Errorf("another daemon answers on %s", cfg.driverSocket())
	}
	return nil
}
