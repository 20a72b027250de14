package findings

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// misdirected reports settings that may send a service's requests to the wrong server, although its connections are
// answered. They are often harmless, so they only accompany known findings that show errors.
func (in Input) misdirected(s model.Service, known []Finding) []Finding {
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
func (in Input) namesAround(s model.Service) map[string][]model.Service {
	out := map[string][]model.Service{}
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

// ambiguous reports the names that mean services of several stacks, none of which is the client's. A service's own name
// means only that service.
func ambiguous(s model.Service, names map[string][]model.Service) (out []Finding) {
	for _, name := range slices.Sorted(maps.Keys(names)) {
		all := names[name]
		isOwn := slices.ContainsFunc(all, func(other model.Service) bool { return sameStack(s, other) })
		stackOf := func(of model.Service) string { return of.Spec.Labels[dnsnames.LabelStack] }
		clashes := slices.ContainsFunc(all, func(other model.Service) bool { return stackOf(other) != stackOf(all[0]) })
		isServiceName := slices.ContainsFunc(all, func(other model.Service) bool { return other.Spec.Name == name })
		if clashes && !isOwn && !isServiceName && len(out) < mostCauses {
			services := ordered.Map(all, func(other model.Service) string { return other.Spec.Name })
			out = append(out, ServiceObject(s).note("names",
				"ambiguous name: on its networks, "+name+" resolves to "+few(services),
				"if it connects to "+name+", use one of these full names"))
		}
	}
	return out
}

// proxied reports an HTTP proxy without an exception for other services. It quotes no value, which may be secret.
func proxied(s model.Service, names map[string][]model.Service) []Finding {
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
