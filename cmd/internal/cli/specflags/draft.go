package specflags

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// draft has the fields that the rows write to. Optional parts of the spec, and flags that depend on each other, are
// collected beside it until finish.
type draft struct {
	spec      *model.ServiceSpec
	sandbox   parse.Sandbox
	container model.Container
	health    model.HealthCheck

	healthCmd, healthHTTP          string
	healthTCP                      uint16
	noHealth, allowAll             bool
	capAdd, capDrop                commaList
	allowFrom, allowAdd, allowRm   []string
	allowTo, allowToAdd, allowToRm []string
}

func newDraft(s *model.ServiceSpec) *draft {
	d := &draft{spec: s, health: model.HealthCheck{}.WithDefaults()}
	d.sandbox.Restart, d.sandbox.StopTimeout = "no", -1
	if s.Task.Container != nil {
		d.container = *s.Task.Container
	}
	if s.Task.Health != nil {
		d.health = *s.Task.Health
	}
	return d
}

// finish checks the flags against each other, and completes the spec.
func (d *draft) finish(f *Flags) error {
	if f.Changed("replicas") && d.spec.Mode.PerNode() {
		return errors.New("--replicas requires a replicated service: a global one has a task on every node")
	}
	if f.Changed("on-node-loss") {
		d.spec.Task.NodeLoss.Implied = false
	}
	if loss := &d.spec.Task.NodeLoss; f.Changed("on-node-loss") && !f.Changed("fence-after") {
		loss.FenceAfter = cmp.Or(loss.FenceAfter, model.DefaultFenceAfter)
		if loss.Action != model.NodeLossFence {
			loss.FenceAfter = 0
		}
	}
	if err := d.finishPolicy(); err != nil {
		return err
	}
	if err := d.finishEgress(); err != nil {
		return err
	}
	if err := d.finishHealth(f); err != nil {
		return err
	}
	if err := d.finishEnv(); err != nil {
		return err
	}
	if err := EditCapabilities(&d.spec.Task.Privileges, "", d.capAdd, d.capDrop); err != nil {
		return err
	}
	return d.finishContainer(f)
}

// finishContainer makes the command the container's arguments if there is an image.
func (d *draft) finishContainer(f *Flags) error {
	t := &d.spec.Task
	if d.container.Image == "" {
		if given := f.givenOf(needsImage); len(given) > 0 {
			return fmt.Errorf("--%s requires --image", given[0])
		}
		if options := d.container.HostAccess.SecurityOptions(); len(options) > 0 {
			return fmt.Errorf("--security-opt %s requires --image", options[0])
		}
		if f.Changed("init") && !d.container.Init {
			return errors.New("--init=false is not possible without --image: a host program always gets an init")
		}
		return nil
	}
	t.Container = &d.container
	if f.command == Run {
		createSources(t.Mounts, valueOf[[]string](f, "volume"))
	}
	if f.Changed("pull") {
		t.Container.PullChosen = t.Container.Pull == model.PullMissing
	}
	if len(t.Command) > 0 || f.cmd.ArgsLenAtDash() == 1 { // "SERVICE --" returns to the image's arguments
		t.Container.Args, t.Command = t.Command, nil
	}
	return nil
}

// createSources lets the mounts that come from the values of -v create their folders, as in docker run.
func createSources(mounts []model.Mount, volumes []string) {
	for _, text := range volumes {
		given, _ := parse.Volume(text) // it has been parsed before
		if i := slices.Index(mounts, given); i >= 0 {
			mounts[i].CreateSource = parse.CreatesSource(given)
		}
	}
}

func (d *draft) finishHealth(f *Flags) error {
	t, h, ofImage := &d.spec.Task, d.health, &d.container.Check
	kinds, settings := f.givenOf(healthKind), f.givenOf(healthSetting)
	if f.Changed("no-healthcheck") && !d.noHealth {
		ofImage.Off = false
	} else if d.noHealth || len(kinds) > 0 {
		*ofImage = model.ImageCheck{Off: d.noHealth}
	}
	switch all := slices.Concat(settings, kinds); {
	case d.noHealth && len(all) > 0:
		return fmt.Errorf("--no-healthcheck and --%s are mutually exclusive", all[0])
	case len(kinds) > 1:
		return fmt.Errorf("--%s and --%s are mutually exclusive", kinds[0], kinds[1])
	case d.noHealth, len(kinds) == 1 && d.healthCmd == "" && d.healthTCP == 0 && d.healthHTTP == "":
		t.Health = nil
		return nil
	case len(all) == 0:
		return nil
	case d.healthCmd != "":
		h.Command, h.TCPPort, h.HTTPPath = []string{"/bin/sh", "-c", d.healthCmd}, 0, ""
	case d.healthTCP != 0:
		h.Command, h.TCPPort, h.HTTPPath = nil, d.healthTCP, ""
	case d.healthHTTP != "":
		port, path, _ := strings.Cut(d.healthHTTP, "/")
		n, err := strconv.ParseUint(port, 10, 16)
		h.Command, h.TCPPort, h.HTTPPath = nil, uint16(n), "/"+path
		if err != nil || (model.HealthCheck{TCPPort: h.TCPPort, HTTPPath: h.HTTPPath}).Validate() != nil {
			return fmt.Errorf("--health-http %q: expected a port and a path such as 80/healthz", d.healthHTTP)
		}
	case t.Health == nil && d.container.Image == "":
		return fmt.Errorf("--%s requires --health-cmd, --health-tcp or --health-http", settings[0])
	case t.Health == nil:
		return d.changeImageCheck(f)
	}
	if h.Interval <= 0 || h.Timeout <= 0 {
		return errors.New("--health-interval and --health-timeout must be above 0")
	}
	if t.Health == nil && d.container.Image != "" && d.healthCmd != "" {
		h.Defaults = model.CheckDefaults{Interval: h.Interval, Timeout: h.Timeout, Retries: h.Retries}
	}
	if f.Changed("health-interval") {
		h.Defaults.Interval = 0
	}
	if f.Changed("health-timeout") {
		h.Defaults.Timeout = 0
	}
	if f.Changed("health-retries") {
		h.Defaults.Retries = 0
	}
	t.Health = &h
	return nil
}

// changeImageCheck applies the settings of a health check to that of the image.
func (d *draft) changeImageCheck(f *Flags) error {
	c, h := &d.container.Check, d.health
	c.Off = false
	if h.Interval < 0 || h.Timeout < 0 {
		return errors.New("--health-interval and --health-timeout cannot be negative")
	}
	for name, set := range map[string]func(){
		"interval": func() { c.Interval = h.Interval }, "timeout": func() { c.Timeout = h.Timeout },
		"retries": func() { c.Retries = h.Retries }, "start-period": func() { c.StartPeriod = h.StartPeriod },
		"start-interval": func() { c.StartInterval = h.StartInterval },
	} {
		if f.Changed("health-" + name) {
			set()
		}
	}
	return nil
}

func (d *draft) finishPolicy() error {
	s, given := d.spec, len(d.allowFrom)+len(d.allowAdd)+len(d.allowRm) > 0
	switch {
	case d.allowAll && given:
		return errors.New("--allow-all removes the policy: it cannot be combined with --allow-from, -add or -rm")
	case d.allowAll:
		s.AllowFrom = nil
		return nil
	case !given:
		return nil
	case len(d.allowFrom) > 0:
		s.AllowFrom = d.allowFrom
	case !s.HasPolicy():
		return fmt.Errorf("service %s has no policy and accepts all clients: --allow-from gives it one", s.Name)
	}
	list, err1 := sources("allow-from", s.AllowFrom)
	add, err2 := sources("allow-from-add", d.allowAdd)
	rm, err3 := sources("allow-from-rm", d.allowRm)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return err
	}
	for _, gone := range rm {
		if !slices.Contains(list, gone) {
			return fmt.Errorf("--allow-from-rm %q: the policy has no such source, see `swarmnet service policies`",
				gone)
		}
	}
	list = append(slices.DeleteFunc(list, func(text string) bool { return slices.Contains(rm, text) }), add...)
	if len(list) == 0 { // an empty list would allow all clients
		list = []string{s.Name}
	}
	slices.Sort(list)
	s.AllowFrom = slices.Compact(list)
	return nil
}

// sources returns the values of a flag in their canonical form.
func sources(flag string, texts []string) (out []string, err error) {
	for _, text := range texts {
		s, err := model.ParseSource(text)
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", flag, err)
		}
		out = append(out, s.String())
	}
	return out, nil
}

// EditCapabilities applies the flags PREFIXcap-add and PREFIXcap-drop. They take precedence over the lists in p.
func EditCapabilities(p *model.Privileges, prefix string, add, drop []string) error {
	reset := func(s string) bool { return strings.EqualFold(s, "RESET") }
	read := func(into *[]string, flag string, args []string) error {
		names := keyed(into, parse.Capability, func(name string) string { return name }, nil)
		return names.set(prefix+flag, slices.DeleteFunc(slices.Clone(args), reset))
	}
	var given model.Privileges
	if err := read(&given.CapAdd, "cap-add", add); err != nil {
		return err
	}
	if err := read(&given.CapDrop, "cap-drop", drop); err != nil {
		return err
	}
	named := slices.Concat(given.CapAdd, given.CapDrop)
	if slices.ContainsFunc(slices.Concat(add, drop), reset) || slices.Contains(named, model.AllCapabilities) {
		p.CapAdd, p.CapDrop = nil, nil
	}
	merge := func(list, more, opposite []string) []string {
		list = slices.DeleteFunc(list, func(name string) bool { return slices.Contains(opposite, name) })
		for _, name := range more {
			if !slices.Contains(list, name) {
				list = append(list, name)
			}
		}
		return list
	}
	p.CapAdd, p.CapDrop = merge(p.CapAdd, given.CapAdd, given.CapDrop), merge(p.CapDrop, given.CapDrop, given.CapAdd)
	return given.Validate()
}
