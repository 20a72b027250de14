package desired

// BridgedFamilies reports for which families the task's DNS queries leave with its own address: those whose default
// route leads over a bridge network. A task with an egress policy has none, because its policy need not list the
// host's name servers.
func (t Task) BridgedFamilies() (ipv4, ipv6 bool) {
	if len(t.Sandbox.AllowTo) > 0 {
		return false, false
	}
	for _, i := range t.Sandbox.Interfaces {
		if isOnBridge := i.VNI.Local() && i.Parent == "" && i.Wish == nil; !isOnBridge {
			continue
		}
		for _, gateway := range i.DefaultVia {
			ipv4 = ipv4 || gateway.Is4()
			ipv6 = ipv6 || gateway.Is6() && !t.Sandbox.WithoutIPv6
		}
	}
	return ipv4, ipv6
}
