package findings

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/network/dnsnames"
)

// misdirected reports settings that may send a service's requests to the wrong server, although its connections are
// answered. They are often harmless, so they only accompany known findings that show errors.
func (in Input) misdirected(s swarmnet.Service, known []Finding) []Finding {
	if !slices.ContainsFunc(known, Finding.showsErrors) {
		return nil
	}
	names := in.namesAround(s)
	return append(ambiguous(s, names), proxied(s, names)...)
}

// showsErrors reports whether a finding is about errors that a running task keeps having.
func (f Finding) showsErrors() bool {
	return f.Kind == Service && slices.Contains([]string{checkConnect, checkName, "output"}, f.Check)
}

// namesAround returns the other services on the networks of s, by each name that they have there.
func (in Input) namesAround(s swarmnet.Service) map[string][]swarmnet.Service {
	out := map[string][]swarmnet.Service{}
	for _, other := range in.neighbours(s) {
		names := []string{other.Spec.Name}
		for _, a := range other.Spec.Networks {
			if regular, _ := dnsnames.Split(&other.Spec, a.Aliases); s.On(a.Network) {
				names = append(names, regular...)
			}
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			out[name] = append(out[name], other)
		}
	}
	return out
}

// ambiguous reports the names that mean a service of the client's stack, and also one outside it.
func ambiguous(s swarmnet.Service, names map[string][]swarmnet.Service) (out []Finding) {
	for _, name := range slices.Sorted(maps.Keys(names)) {
		var own, foreign []string
		for _, other := range names[name] {
			if sameStack(s, other) {
				own = append(own, other.Spec.Name)
			} else {
				foreign = append(foreign, other.Spec.Name)
			}
		}
		if len(own) > 0 && len(foreign) > 0 && len(out) < mostCauses {
			out = append(out, ServiceObject(s).note("names",
				"ambiguous name: on its networks, "+name+" resolves to "+few(own)+", and also to "+few(foreign),
				"if it connects to "+name+", use the full name "+own[0]))
		}
	}
	return out
}

// proxied reports an HTTP proxy without an exception for other services. It quotes no value, which may be secret.
func proxied(s swarmnet.Service, names map[string][]swarmnet.Service) []Finding {
	env := map[string]string{}
	for _, variable := range s.Spec.Task.Env {
		key, value, _ := strings.Cut(strings.ToLower(variable), "=")
		env[key] = cmp.Or(env[key], value)
	}
	exempt := func(entry string) bool { return entry == "*" || names[entry] != nil }
	exceptions := strings.FieldsFunc(env["no_proxy"], func(r rune) bool { return r == ',' || r == ' ' })
	if env["http_proxy"] == "" || len(names) == 0 || slices.ContainsFunc(exceptions, exempt) {
		return nil
	}
	return []Finding{ServiceObject(s).note("proxy",
		"http_proxy is set, but no_proxy lists no other service, so requests to other services may go to the proxy",
		"if it sends such requests, add their names to no_proxy: "+few(slices.Collect(maps.Keys(names))))}
}
