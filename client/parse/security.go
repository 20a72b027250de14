package parse

import (
	"errors"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Security applies a --security-opt. After an error, nothing has changed.
func Security(option string, p *model.Privileges, access *model.HostAccess) error {
	name, value, _ := strings.Cut(strings.Replace(option, ":", "=", 1), "=")
	switch {
	case name == "label" && value == "disable": // no container gets an SELinux label
	case name == "seccomp":
		if value != model.Unconfined && value != "builtin" {
			return errors.New("seccomp is unconfined or builtin: other profiles are not supported")
		}
		access.NoSeccomp = value == model.Unconfined
	case name == "apparmor":
		if value == "docker-default" || value == "swarmnet-default" {
			value = ""
		}
		if err := (model.HostAccess{AppArmor: value}).Validate(); err != nil {
			return err
		}
		access.AppArmor = value
	default:
		on, err := NoNewPrivileges(option)
		if err != nil {
			return errors.New("expected no-new-privileges[=true|false], seccomp=unconfined or apparmor=PROFILE")
		}
		p.NoNewPrivileges = &on
	}
	return nil
}

// Namespace reports whether the value of --pid or --ipc asks for the host's namespace.
func Namespace(mode string) (ofHost bool, err error) {
	switch mode {
	case "host":
		return true, nil
	case "", "private", "shareable":
		return false, nil
	}
	return false, errors.New("expected host or private: containers cannot share this namespace with each other")
}
