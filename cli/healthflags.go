package cli

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
)

// healthFlags are the flags for the health check, of run, service create and service update.
type healthFlags struct {
	fl                       *pflag.FlagSet
	cmd                      string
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
	for _, name := range append(settings, "health-cmd", "health-tcp") {
		if f.none && changed(name) {
			return fmt.Errorf("--no-healthcheck and --%s exclude each other", name)
		}
	}
	if changed("health-cmd") && changed("health-tcp") {
		return fmt.Errorf("--health-cmd and --health-tcp exclude each other")
	}
	var h swarmnet.HealthCheck
	switch {
	case f.none, changed("health-cmd") && f.cmd == "", changed("health-tcp") && f.tcp == 0:
		t.Health = nil
		return nil
	case changed("health-cmd"):
		h.Command = []string{"/bin/sh", "-c", f.cmd}
	case changed("health-tcp"):
		h.TCPPort = f.tcp
	case t.Health != nil:
		h.Command, h.TCPPort = t.Health.Command, t.Health.TCPPort
	default:
		for _, name := range settings {
			if changed(name) {
				return fmt.Errorf("--%s goes with --health-cmd or --health-tcp", name)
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
