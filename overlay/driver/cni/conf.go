// Package cni is the driver for networks whose interfaces are created by CNI plugins (the CNI specification,
// github.com/containernetworking/cni, SPEC.md). A network has one configuration list, which is read once when the
// network is created. ADD and DEL are called for each endpoint. CHECK is called if a daemon finds an endpoint of an
// earlier daemon.
package cni

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/utils"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

const (
	defaultBinDir = "/opt/cni/bin"
	// askTimeout bounds the time in which plugins must return their supported versions.
	askTimeout = 5 * time.Second
)

// BinDirs returns the directories of the plugins: those of the network's option, otherwise those of the environment
// variable CNI_PATH, otherwise the default.
func BinDirs(option string) []string {
	for _, list := range []string{option, os.Getenv("CNI_PATH")} {
		if dirs := filepath.SplitList(list); len(dirs) > 0 {
			return dirs
		}
	}
	return []string{defaultBinDir}
}

// Load reads the configuration file of a network's options. It returns an error if the file cannot be parsed, or if a
// plugin is missing or does not support its version. The result is one line of JSON with the whole list, so that
// later changes of the file have no effect.
func Load(ctx context.Context, spec model.NetworkSpec) (string, error) {
	path := spec.Options[driver.Conf]
	wrong := func(format string, args ...any) (string, error) {
		return "", &driver.Refusal{Text: fmt.Sprintf("CNI configuration %s: ", path) + oneLine(fmt.Errorf(format, args...))}
	}
	if !filepath.IsAbs(path) {
		return wrong("expected a path that begins with /, since the daemon reads it")
	}
	text, err := textfile.Read(path)
	if _, unreadable := errors.AsType[syscall.Errno](err); unreadable {
		return wrong("%w: name a file that the daemon can read", unwrapPath(err))
	} else if err != nil {
		return wrong("%w", unwrapPath(err))
	}
	list, err := parse([]byte(text), path)
	if err != nil {
		return wrong("%w", err)
	}
	if err := utils.ValidateNetworkName(list.Name); err != nil {
		return wrong("it needs a name of letters, digits, - _ and . (%s)", err.Error())
	}
	dirs := BinDirs(spec.Options[driver.BinDir])
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, p := range list.Plugins {
		if _, err := exec().FindInPath(p.Network.Type, dirs); err != nil {
			return wrong("plugin %q is not in %s: install it there, or name its directory with --opt %s=DIR", p.Network.Type, strings.Join(dirs, ", "), driver.BinDir)
		}
	}
	if _, err := libcni.NewCNIConfig(dirs, exec()).ValidateNetworkList(ctx, list); err != nil {
		return wrong("%w", err)
	}
	return flatten(list)
}

// parse parses a list, or the configuration of a single plugin, which becomes a list of one.
func parse(b []byte, path string) (*libcni.NetworkConfigList, error) {
	var kind struct {
		Plugins json.RawMessage
		Type    string
	}
	if err := json.Unmarshal(b, &kind); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("line %d: %w", 1+bytes.Count(b[:syntax.Offset], []byte("\n")), err)
		}
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	if kind.Plugins == nil && kind.Type != "" {
		one, err := libcni.NetworkPluginConfFromBytes(b)
		if err != nil {
			return nil, err
		}
		return list(one)
	}
	l, err := libcni.NetworkConfFromBytes(b)
	if err != nil || path == "" || l.LoadOnlyInlinedPlugins {
		return l, err
	}
	return l, addPluginFiles(l, filepath.Join(filepath.Dir(path), l.Name))
}

// addPluginFiles appends the plugins that have files of their own in dir. libcni would read only plain UTF-8.
func addPluginFiles(l *libcni.NetworkConfigList, dir string) error {
	files, err := libcni.ConfFiles(dir, []string{".conf"})
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := textfile.Read(file)
		if err != nil {
			return err
		}
		plugin, err := libcni.NetworkPluginConfFromBytes([]byte(text))
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		l.Plugins = append(l.Plugins, plugin)
	}
	if len(l.Plugins) == 0 {
		return errors.New("it names no plugin")
	}
	return nil
}

func list(one *libcni.PluginConfig) (*libcni.NetworkConfigList, error) {
	b, err := json.Marshal(map[string]any{
		"name": one.Network.Name, "cniVersion": one.Network.CNIVersion, "plugins": []json.RawMessage{one.Bytes},
	})
	if err != nil {
		return nil, err
	}
	return libcni.NetworkConfFromBytes(b)
}

// flatten returns a list with all its plugins included.
func flatten(l *libcni.NetworkConfigList) (string, error) {
	all := map[string]any{}
	if err := json.Unmarshal(l.Bytes, &all); err != nil {
		return "", err
	}
	plugins := make([]json.RawMessage, len(l.Plugins))
	for i, p := range l.Plugins {
		plugins[i] = p.Bytes
	}
	all["cniVersion"], all["plugins"], all["loadOnlyInlinedPlugins"] = l.CNIVersion, plugins, true
	delete(all, "cniVersions")
	b, err := json.Marshal(all)
	return string(b), err
}

// unwrapPath removes the path from an error, because the message already has it.
func unwrapPath(err error) error {
	if p, ok := err.(*os.PathError); ok {
		return p.Err
	}
	return err
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
