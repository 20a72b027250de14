package daemon

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
)

// dockerEngines are the places at which Docker's packages and its snap have the engine and its configuration.
var dockerEngines = []struct{ program, config string }{
	{"dockerd", "/etc/docker/daemon.json"},
	{"/snap/docker/current/bin/dockerd", "/var/snap/docker/current/config/daemon.json"},
}

// findDockerEngine reports whether Docker's engine is installed, and returns the path of its configuration.
func findDockerEngine() (config string, isInstalled bool) {
	for _, engine := range dockerEngines {
		if _, err := exec.LookPath(engine.program); err == nil {
			return engine.config, true
		}
	}
	return "", false
}

// dockerEnablesForwarding reports whether the host has a Docker that turns IP forwarding on when it starts.
func dockerEnablesForwarding() bool {
	config, isInstalled := findDockerEngine()
	if !isInstalled {
		return false
	}
	text, _ := os.ReadFile(config) // without the file, the defaults apply
	return enablesForwarding(text)
}

func enablesForwarding(daemonJSON []byte) bool {
	settings := struct {
		IPForward bool   `json:"ip-forward"`
		Backend   string `json:"firewall-backend"`
	}{IPForward: true}
	daemonJSON = bytes.TrimPrefix(daemonJSON, []byte("\ufeff")) // Docker accepts a byte order mark
	_ = json.Unmarshal(daemonJSON, &settings)                   // Docker does not start with an invalid file
	// With nftables, Docker 29 sets no policy, and does not start unless ip_forward is on.
	return settings.IPForward && settings.Backend != "nftables"
}
