package dockerapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

func (c *call) listContainers(api nodeAPI) error {
	args, err := c.filters()
	if err != nil {
		return err
	}
	for _, key := range []string{"since", "before"} { // older clients have them in the query
		if ref := c.query(key); ref != "" {
			args.Add(key, ref)
		}
	}
	var v boxView // of the current page
	facts := ops.SandboxFacts{
		Images: func() (ops.SandboxImages, error) { return v.images, v.imagesErr },
		Node:   func() string { return v.node },
		Find: func(ref string) (ops.Sandbox, error) {
			b, err := c.findBox(api, ref)
			return b.Sandbox, err
		},
	}
	pass, err := facts.Filters().Compile(args)
	if err != nil {
		return err
	}
	limit, err := strconv.Atoi(cmp.Or(c.query("limit"), "0"))
	if err != nil {
		return invalid("limit: %q is not a number", c.query("limit"))
	}
	out := c.list()
	return out.end(c.boxPages(func(page []box) (err error) {
		if !c.flag("all") && limit <= 0 && !ops.SelectsStopped(args) {
			page = slices.DeleteFunc(page, func(b box) bool { return !b.Active() })
		}
		v, err = c.viewOf(api, page...)
		if err != nil {
			return err
		}
		for _, b := range page {
			s := v.summary(b, time.Now())
			listed := ops.ListedSandbox{Sandbox: b.Sandbox, Networks: slices.Collect(maps.Keys(s.NetworkSettings.Networks))}
			if (limit <= 0 || out.sent < limit) && pass(listed) {
				if err := send(out, s); err != nil {
					return err
				}
			}
		}
		return nil
	}))
}

func (v boxView) summary(b box, now time.Time) container.Summary {
	config, host := v.settings(b)
	s := container.Summary{
		ID: string(b.ID), Names: []string{"/" + b.Spec.Name},
		Image: v.listedImage(b, config.Image), ImageID: v.image(b).GetDigest(),
		Command: strings.Join(slices.Concat(config.Entrypoint, config.Cmd), " "), Created: b.Meta.CreatedAt.Unix(),
		Labels: config.Labels, State: b.state(config).Status, Status: b.statusText(now), Mounts: v.mounts(b, host),
		Ports: []container.PortSummary{}, NetworkSettings: &container.NetworkSettingsSummary{Networks: v.endpoints(b)},
	}
	s.HostConfig.NetworkMode = string(host.NetworkMode)
	for p, bound := range b.ports(config) {
		if bound == nil {
			bound = []network.PortBinding{{}}
		}
		for _, at := range bound {
			public, _ := strconv.ParseUint(at.HostPort, 10, 16)
			s.Ports = append(s.Ports, container.PortSummary{
				IP: at.HostIP, PrivatePort: p.Num(), PublicPort: uint16(public), Type: string(p.Proto()),
			})
		}
	}
	slices.SortFunc(s.Ports, func(a, b container.PortSummary) int {
		return cmp.Or(cmp.Compare(a.PrivatePort, b.PrivatePort), cmp.Compare(a.Type, b.Type), a.IP.Compare(b.IP))
	})
	return s
}

func (b box) statusText(now time.Time) string {
	ended := fmt.Sprintf(" (%d) %s ago", b.Status.ExitCode, units.HumanDuration(now.Sub(b.Finished)))
	switch b.State {
	case model.SandboxRunning:
		if b.Paused {
			return "Up " + units.HumanDuration(now.Sub(b.Started)) + " (Paused)"
		}
		return "Up " + units.HumanDuration(now.Sub(b.Started)) + map[model.HealthState]string{
			model.HealthStarting: " (health: starting)", model.Healthy: " (healthy)",
			model.Unhealthy: " (unhealthy)",
		}[b.Status.Health]
	case model.SandboxRestarting:
		return "Restarting" + ended
	case model.SandboxExited:
		return "Exited" + ended
	}
	return "Created"
}
