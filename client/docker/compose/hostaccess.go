package compose

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// needsPermission is the reason for ignoring host access. Earlier releases ignore it, as Swarm does, and an unchanged
// file must not gain privileges by an upgrade.
const needsPermission = "host access needs --allow-privileged"

func hostKeys() []key {
	return rows(
		each("privileged", key{use: passedOver, inPrivileged: true, note: needsPermission}),
		noted("pid ipc", "host has no effect without --allow-privileged; sharing with another service is refused"),
		each("security_opt", key{shape: texts,
			note: "no-new-privileges; with --allow-privileged also seccomp=unconfined and apparmor=PROFILE"}),
		each("devices", key{shape: objects, short: shortDevice, identity: byTarget, unique: byTarget,
			keys: rows(noted("source", "a path, or a CDI name"), plain("target permissions"))}),
		noted("runtime", "runc, or nvidia for the GPUs of NVIDIA_VISIBLE_DEVICES, by default all"),
		deviceRequestKeys("gpus"),
	)
}

func deviceRequestKeys(name string) []key {
	request := func(n *node) string {
		return fmt.Sprint(n.get("driver").str(), "/", n.get("count").str(), n.get("device_ids").strs())
	}
	return each(name, key{shape: objects, short: as("count"), unique: request, keys: rows(
		noted("driver", "nvidia, amd or cdi"),
		noted("count", "all, or N for the first N; tasks share their devices"),
		shaped(texts, "device_ids"),
		each("capabilities", key{shape: texts, note: "has no effect: the node's CDI file decides"}),
		pass("options", "the node's CDI file decides"),
	)})
}

// hostAccess reads the keys that lift a container's isolation.
func (b *builder) hostAccess(t *model.TaskSpec, n *node) {
	access := &t.Container.HostAccess
	access.Privileged = b.truth(n.get("privileged"))
	access.PID = b.ofHost(n.get("pid"))
	access.IPC = b.ofHost(n.get("ipc"))
	for _, item := range n.get("security_opt").all() {
		asked := *access
		err := parse.Security(item.text, &t.Privileges, &asked)
		namesProfile := asked.AppArmor != "" && asked.AppArmor != model.Unconfined
		switch {
		case err != nil:
			b.refuse(item.Place, "%v", err)
		case namesProfile && !b.AllowPrivileged:
			b.refuse(item.Place, "a profile may allow more than the default one: pass --allow-privileged to use it")
		case asked != *access && !b.AllowPrivileged:
			b.warn(item.Place, "ignored: %s", needsPermission)
		default:
			*access = asked
		}
	}
}

func (b *builder) ofHost(namespace *node) bool {
	ofHost, err := parse.Namespace(namespace.str())
	if err != nil {
		b.refuse(namespace.Place, "%v", err)
	}
	if ofHost && !b.AllowPrivileged {
		b.warn(namespace.Place, "ignored: %s", needsPermission)
		return false
	}
	return ofHost
}

// devices reads the paths of devices, and all ways to ask for CDI devices.
func (b *builder) devices(t *model.TaskSpec, n *node) {
	c := t.Container
	var names []string
	for _, d := range n.get("devices").all() {
		source := b.need(d, "source")
		if model.IsCDIDevice(source) {
			b.accept(d.Place, model.ValidateCDIDevice(source))
			names = append(names, source)
			continue
		}
		c.Devices = append(c.Devices, model.Device{
			Source: source, Target: cmp.Or(d.get("target").str(), source),
			Access: cmp.Or(d.get("permissions").str(), "rwm"),
		})
	}
	for _, list := range []*node{n.get("gpus"), n.get("deploy", "resources", "reservations", "devices")} {
		for _, request := range list.all() {
			names = append(names, b.requested(request)...)
		}
	}
	if runtime := n.get("runtime"); runtime != nil {
		implied, err := parse.GPUsOfRuntime(runtime.text, t.Env)
		if b.accept(runtime.Place, err) && len(names) == 0 {
			names = implied
		}
	}
	c.CDIDevices = parse.DeviceUnion(names)
}

func (b *builder) requested(n *node) []string {
	r := parse.GPURequest{Driver: n.get("driver").str(), IDs: n.get("device_ids").strs()}
	if count := n.get("count"); count != nil {
		var err error
		r.Count, err = parse.GPUCount(count.text)
		b.accept(count.Place, err)
	} else if len(r.IDs) == 0 {
		r.Count = parse.AllGPUs
	}
	names, err := r.Devices()
	b.accept(n.Place, err)
	return names
}

// sysctls returns those of a service, with its domain. It leaves out those that only turn IPv6 on, which the agent does
// by itself.
func (b *builder) sysctls(service *node) map[string]string {
	n := service.get("sysctls")
	all := n.pairs()
	if domain := service.get("domainname").str(); domain != "" {
		all = map[string]string{"kernel.domainname": domain}
		maps.Copy(all, n.pairs())
	}
	for _, name := range n.names() {
		if strings.HasSuffix(name, ".disable_ipv6") && all[name] == "0" {
			b.decide(n.get(name).Place, "ignored: IPv6 is on in the networks with enable_ipv6")
			delete(all, name)
		}
	}
	return all
}
