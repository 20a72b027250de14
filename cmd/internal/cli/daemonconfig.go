//go:build linux && !client

package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
	"github.com/swarmnet/swarmnet/internal/util/yamlfile"
)

// load sets the flags that are in the configuration file and not on the command line.
func (f *daemonFlags) load(fl *pflag.FlagSet) error {
	if f.config == "" {
		return nil
	}
	text, err := textfile.Read(f.config)
	if err != nil {
		return fmt.Errorf("cannot read the configuration: %w", err)
	}
	settings, err := parseSettings(text)
	if err != nil {
		return fmt.Errorf("%s: %w", f.config, err)
	}
	if pools, asInDocker := settings[poolSetting+"s"]; asInDocker {
		if _, both := settings[poolSetting]; both {
			return fmt.Errorf("%s: %s and %[2]ss are the same setting: keep one", f.config, poolSetting)
		}
		delete(settings, poolSetting+"s")
		settings[poolSetting] = pools
	}
	delete(settings, "bridge-nat") // stored files may have it; bridge networks are always masqueraded on the host
	var errs []error
	for _, name := range sortedKeys(settings) {
		isPath := slices.Contains([]string{"data-dir", "run-dir", "socket", "containerd", "docker-socket"}, name)
		if f.pathsOnly && (!isPath || fl.Lookup(name) == nil) {
			continue
		}
		if err := applySetting(fl, name, new(settings[name])); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.config, err))
		}
	}
	return errors.Join(errs...)
}

// parseSettings returns the settings of a configuration file by name. Values keep their spelling, because YAML would
// take the host name 007 for the number 7.
func parseSettings(text string) (map[string]yaml.Node, error) {
	top, fault := yamlfile.Parse(text)
	switch {
	case fault != nil:
		return nil, fault
	case top == nil:
		return nil, nil
	case top.Kind != yaml.MappingNode:
		return nil, fmt.Errorf("line %d: write each setting as `name: value`, with the space", top.Line)
	}
	var settings map[string]yaml.Node
	if err := top.Decode(&settings); err != nil {
		return nil, yamlfile.Explain(text, err)
	}
	return settings, nil
}

// applySetting sets a flag to a value or to each value of a list, unless the command line has set it.
func applySetting(fl *pflag.FlagSet, name string, value *yaml.Node) error {
	flag := fl.Lookup(name)
	if flag == nil || name == "config" || name == "host" {
		return fmt.Errorf("there is no setting %q: `swarmnet daemon --help` lists them", name)
	}
	if _, isList := flag.Value.(pflag.SliceValue); flag.Changed || isList && value.Tag == "!!null" {
		return nil
	}
	var values []yaml.Node
	if value.Tag == "!!null" || value.Decode(&values) != nil {
		values = []yaml.Node{*value}
	}
	for _, v := range values {
		if name == poolSetting {
			v = poolAsText(v)
		}
		var text *string
		if err := v.Decode(&text); err != nil || text == nil {
			return fmt.Errorf(`line %d: %s needs a plain value; "" is the empty one`, v.Line, name)
		}
		if err := fl.Set(name, *text); err != nil {
			return err
		}
	}
	return nil
}
