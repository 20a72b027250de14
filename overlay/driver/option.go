package driver

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Short names of the options of node-local networks. Those of overlay networks are in package model.
const (
	ICC         = "icc"
	Masquerade  = "masquerade"
	Parent      = model.OptionParent
	MacvlanMode = model.OptionMacvlanMode
	Conf        = "conf"
	BinDir      = "bin-dir"

	HostBinding     = "host-ip"
	InterfacePrefix = "iface-prefix"
)

// Option is an option of a driver, as in --opt NAME=VALUE.
type Option struct {
	Name string
	// Docker is the name of the option in docker. It is empty if docker has no such option or the same name.
	Docker string
	// Help is a short description.
	Help string
	// Values lists the valid values. If it is empty, the user of the option checks the value.
	Values   []string
	Required bool
}

var (
	truth = []string{"true", "false"}
	mtu   = Option{Name: model.OptionMTU, Docker: "com.docker.network.driver.mtu", Help: "MTU in bytes, to lower it"}
)

// Normalise returns the options with their short names. It returns an error if the driver does not support an option.
func (d Driver) Normalise(options map[string]string) (map[string]string, error) {
	out := map[string]string{}
	known := d.Options
	if d.Name == model.DriverBridge {
		known = slices.Concat(known, inertOptions)
	}
	for _, k := range slices.Sorted(maps.Keys(options)) {
		i := slices.IndexFunc(known, func(o Option) bool { return k == o.Name || k == o.Docker && k != "" })
		if i < 0 {
			return nil, fmt.Errorf("option %q is not one of driver %s: it takes %s", k, d.Name, strings.Join(d.optionNames(), ", "))
		}
		o, v := known[i], options[k]
		if on, err := strconv.ParseBool(v); err == nil && slices.Contains(o.Values, "false") {
			v = strconv.FormatBool(on)
		}
		if expected := malformed(o.Name, v); expected != "" {
			return nil, fmt.Errorf("option %s=%q is not possible: expected %s", k, v, expected)
		}
		if _, twice := out[o.Name]; twice {
			return nil, fmt.Errorf("option %s is given twice, as %s and as %s: leave one out", o.Name, o.Name, o.Docker)
		}
		if len(o.Values) > 0 && !slices.Contains(o.Values, v) {
			return nil, fmt.Errorf("option %s=%s is not possible: expected one of %s", k, v, strings.Join(o.Values, ", "))
		}
		out[o.Name] = v
	}
	for _, o := range d.Options {
		if o.Required && out[o.Name] == "" {
			return nil, fmt.Errorf("a %s network needs option %s, %s: give --opt %s=…", d.Name, o.Name, o.Help, o.Name)
		}
	}
	if len(out) == 0 {
		return nil, nil
	}
	return out, nil
}

// WithoutRequired returns the driver with all options optional, for networks whose nodes can fill them in.
func (d Driver) WithoutRequired() Driver {
	d.Options = slices.Clone(d.Options)
	for i := range d.Options {
		d.Options[i].Required = false
	}
	return d
}

func (d Driver) optionNames() []string {
	out := make([]string, len(d.Options))
	for i, o := range d.Options {
		out[i] = o.Name
	}
	slices.Sort(out)
	return out
}
