package dockerapi

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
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
	f, err := c.filters(append(ops.SandboxFilterKeys(), "label")...)
	if err != nil {
		return err
	}
	for _, key := range []string{"since", "before"} { // older clients have them in the query
		if ref := c.query(key); ref != "" {
			f[key] = append(f[key], ref)
		}
	}
	parsed, err := c.parseBoxFilters(api, f)
	if err != nil {
		return err
	}
	limit, err := strconv.Atoi(cmp.Or(c.query("limit"), "0"))
	if err != nil {
		return invalid("limit: %q is not a number", c.query("limit"))
	}
	out := c.list()
	return out.end(c.boxPages(func(page []box) error {
		if !c.flag("all") && limit <= 0 && len(f["status"]) == 0 {
			page = slices.DeleteFunc(page, func(b box) bool { return !b.active() })
		}
		v, err := c.viewOf(api, page...)
		if err != nil {
			return err
		}
		for _, b := range page {
			if s := v.summary(b, time.Now()); (limit <= 0 || out.sent < limit) && f.matchBox(parsed, b, s) {
				if err := send(out, s); err != nil {
					return err
				}
			}
		}
		return nil
	}))
}

// parseBoxFilters checks the filters of a list. It leaves the key is-task with the value true or false.
func (c *call) parseBoxFilters(api nodeAPI, f filters) (out ops.SandboxFilters, err error) {
	out = ops.SandboxFilters{Names: map[string]*regexp.Regexp{}, Created: map[string]time.Time{}}
	for _, v := range f["name"] {
		if out.Names[v], err = regexp.Compile(v); err != nil {
			return out, invalid("invalid filter 'name=%s': %v", v, err)
		}
	}
	for _, v := range slices.Concat(f["since"], f["before"]) {
		b, err := c.findBox(api, v)
		if err != nil {
			return out, err
		}
		out.Created[v] = b.Meta.CreatedAt
	}
	for key, check := range map[string]func(string) error{
		"status": func(v string) error { return container.ValidateContainerState(container.ContainerState(v)) },
		"health": func(v string) error { return container.ValidateHealthStatus(container.HealthStatus(v)) },
		"exited": func(v string) error { _, err := strconv.Atoi(v); return err },
	} {
		for _, v := range f[key] {
			if check(v) != nil {
				return out, invalid("invalid filter '%s=%s'", key, v)
			}
		}
	}
	task, err := f.truth("is-task", false)
	if len(f["is-task"]) > 0 {
		f["is-task"] = []string{strconv.FormatBool(task)}
	}
	return out, err
}

func (f filters) matchBox(parsed ops.SandboxFilters, b box, s container.Summary) bool {
	networks := slices.Collect(maps.Keys(s.NetworkSettings.Networks))
	for _, key := range ops.SandboxFilterKeys() {
		if !f.match(key, func(v string) bool {
			return parsed.Match(b.Sandbox, networks, key, v) || key == "ancestor" && beginsDigest(s.ImageID, v)
		}) {
			return false
		}
	}
	return f.labels("label", s.Labels)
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
