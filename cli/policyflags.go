package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
)

// policyFlags are the flags for the clients that a service accepts.
type policyFlags struct {
	set, add, rm []string
	all          bool
}

func (f *policyFlags) addCreate(fl *pflag.FlagSet) {
	fl.StringArrayVar(&f.set, "allow-from", nil, "accept only these clients: a SERVICE, ADDRESS or CIDR; repeatable")
}

func (f *policyFlags) addUpdate(fl *pflag.FlagSet) {
	f.addCreate(fl)
	fl.StringArrayVar(&f.add, "allow-from-add", nil, "SERVICE, ADDRESS or CIDR to add to the policy; repeatable")
	fl.StringArrayVar(&f.rm, "allow-from-rm", nil, "SERVICE, ADDRESS or CIDR to remove from the policy; repeatable")
	fl.BoolVar(&f.all, "allow-all", false, "remove the policy, and accept all clients")
}

// given reports whether the flags name a source.
func (f *policyFlags) given() bool { return len(f.set)+len(f.add)+len(f.rm) > 0 }

func (f *policyFlags) apply(s *swarmnet.ServiceSpec) error {
	switch {
	case f.all && f.given():
		return errors.New("--allow-all removes the policy: it does not go with --allow-from, -add or -rm")
	case f.all:
		s.AllowFrom = nil
		return nil
	case !f.given():
		return nil
	case len(f.set) > 0:
		s.AllowFrom = f.set
	case !s.HasPolicy():
		return fmt.Errorf("service %s has no policy and accepts all clients: --allow-from gives it one", s.Name)
	}
	list, err1 := sources("allow-from", s.AllowFrom)
	add, err2 := sources("allow-from-add", f.add)
	rm, err3 := sources("allow-from-rm", f.rm)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return err
	}
	for _, gone := range rm {
		if !slices.Contains(list, gone) {
			return fmt.Errorf("--allow-from-rm %q: the policy has no such source, see `swarmnet service policies`", gone)
		}
	}
	list = append(slices.DeleteFunc(list, func(text string) bool { return slices.Contains(rm, text) }), add...)
	if len(list) == 0 { // an empty list would allow all clients
		list = []string{s.Name}
	}
	slices.Sort(list)
	s.AllowFrom = slices.Compact(list)
	return nil
}

// sources returns the values of a flag in their canonical form.
func sources(flag string, texts []string) (out []string, err error) {
	for _, text := range texts {
		s, err := swarmnet.ParseSource(text)
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", flag, err)
		}
		out = append(out, s.String())
	}
	return out, nil
}
