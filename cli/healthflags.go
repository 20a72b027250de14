package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
)

// healthFlags are the flags for the health check, of run, service create and service update.
type healthFlags struct {
	fl                       *pflag.FlagSet
	cmd, http                string
	tcp                      uint16
	interval, timeout, start time.Duration
	retries                  uint32
	none                     bool
}

func (f *healthFlags) add(fl *pflag.FlagSet) {
	f.fl = fl
	health := swarmnet.HealthCheck{}.WithDefaults()
	fl.StringVar(&f.cmd, "health-cmd", "", "health check: a /bin/sh command; exit status 0 means healthy")
	fl.Uint16Var(&f.tcp, "health-tcp", 0, "health check: a TCP port that must accept connections")
	fl.StringVar(&f.http, "health-http", "", "health check: PORT[/PATH] where a GET must have a status from 200 to 399")
	fl.DurationVar(&f.interval, "health-interval", health.Interval, "time between two health checks")
	fl.DurationVar(&f.timeout, "health-timeout", health.Timeout, "timeout of a health check")
	fl.DurationVar(&f.start, "health-start-period", 0,
		"time after the start during which failed checks do not count")
	fl.Uint32Var(&f.retries, "health-retries", health.Retries,
		"number of failed checks in a row that make a task unhealthy")
	fl.BoolVar(&f.none, "no-healthcheck", false, "have no health check")
}

// apply changes the health check of a spec by the flags that were given.
func (f *healthFlags) apply(t *swarmnet.TaskSpec) error {
	changed := f.fl.Changed
	settings := []string{"health-interval", "health-timeout", "health-retries", "health-start-period"}
	for _, name := range append(settings, "health-cmd", "health-tcp", "health-http") {
		if f.none && changed(name) {
			return fmt.Errorf("--no-healthcheck and --%s exclude each other", name)
		}
	}
	kinds := slices.DeleteFunc([]string{"health-cmd", "health-tcp", "health-http"},
		func(n string) bool { return !changed(n) })
	if len(kinds) > 1 {
		return fmt.Errorf("--%s and --%s exclude each other", kinds[0], kinds[1])
	}
	var h swarmnet.HealthCheck
	switch {
	case f.none, len(kinds) == 1 && f.cmd == "" && f.tcp == 0 && f.http == "":
		t.Health = nil
		return nil
	case changed("health-cmd"):
		h.Command = []string{"/bin/sh", "-c", f.cmd}
	case changed("health-tcp"):
		h.TCPPort = f.tcp
	case changed("health-http"):
		port, path, _ := strings.Cut(f.http, "/")
		n, err := strconv.ParseUint(port, 10, 16)
		if h.TCPPort, h.HTTPPath = uint16(n), "/"+path; err != nil || h.Validate() != nil {
			return fmt.Errorf("--health-http %q: a port and a path such as 80/healthz are wanted", f.http)
		}
	case t.Health != nil:
		h.Command, h.TCPPort, h.HTTPPath = t.Health.Command, t.Health.TCPPort, t.Health.HTTPPath
	default:
		for _, name := range settings {
			if changed(name) {
				return fmt.Errorf("--%s goes with --health-cmd, --health-tcp or --health-http", name)
			}
		}
		return nil
	}
	old := t.Health
	if old == nil {
		old = &swarmnet.HealthCheck{Interval: f.interval, Timeout: f.timeout, Retries: f.retries, StartPeriod: f.start}
	}
	h.Interval, h.Timeout, h.Retries, h.StartPeriod = old.Interval, old.Timeout, old.Retries, old.StartPeriod
	if changed("health-interval") {
		h.Interval = f.interval
	}
	if changed("health-timeout") {
		h.Timeout = f.timeout
	}
	if changed("health-retries") {
		h.Retries = f.retries
	}
	if changed("health-start-period") {
		h.StartPeriod = f.start
	}
	if h.Interval <= 0 || h.Timeout <= 0 || h.StartPeriod < 0 {
		return fmt.Errorf("--health-interval and --health-timeout must be above 0")
	}
	t.Health = &h
	return nil
}
