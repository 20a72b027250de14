package specflags

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

var errNoEntry = errors.New("the service has no such entry")

// list returns a repeatable flag that is NAME-add and NAME-rm in `service update`.
func list(add, remove func(flag string, args []string) error) value {
	v := custom(nil, add)
	v.list, v.remove = true, remove
	return v
}

// each calls do for all values of a flag. Its errors get the flag and the value as a prefix.
func each(do func(arg string) error) func(flag string, args []string) error {
	return func(flag string, args []string) error {
		for _, arg := range args {
			if err := do(arg); err != nil {
				return badValue(flag, arg, err)
			}
		}
		return nil
	}
}

// keyed is a list in which each element has another key. A new element replaces the one with its key. keyIn returns
// the key in a value of NAME-rm, which must exist.
func keyed[T any](field *[]T, parse func(string) (T, error), key func(T) string, keyIn func(string) string) value {
	index := func(k string) int { return slices.IndexFunc(*field, func(v T) bool { return key(v) == k }) }
	return list(each(func(arg string) error {
		v, err := parse(arg)
		if err != nil {
			return err
		}
		if i := index(key(v)); i >= 0 {
			(*field)[i] = v
		} else {
			*field = append(*field, v)
		}
		return nil
	}), each(func(arg string) error {
		i := index(keyIn(arg))
		if i < 0 {
			return errNoEntry
		}
		*field = slices.Delete(*field, i, i+1)
		return nil
	}))
}

func beforeEquals(s string) string {
	key, _, _ := strings.Cut(s, "=")
	return key
}

func ulimits(field *[]model.Ulimit) value {
	return keyed(field, parse.Ulimit, func(u model.Ulimit) string { return u.Name }, beforeEquals)
}

// PutUlimits adds the values of a flag to a list. Each replaces the ulimit with its name.
func PutUlimits(field *[]model.Ulimit, flag string, args []string) error {
	return ulimits(field).set(flag, args)
}

// labels is a map of KEY=VALUE. Removing a missing key is no error.
func labels(field *map[string]string) value {
	return list(func(flag string, args []string) error {
		added, err := parse.Labels(flag, args)
		if *field == nil {
			*field = map[string]string{}
		}
		maps.Copy(*field, added)
		return err
	}, func(flag string, args []string) error { return parse.RemoveLabels(*field, flag, args) })
}

// settings is like labels, but a key must exist to be removed.
func settings(field *map[string]string) value {
	v := labels(field)
	v.remove = each(func(arg string) error {
		if _, ok := (*field)[beforeEquals(arg)]; !ok {
			return errNoEntry
		}
		delete(*field, beforeEquals(arg))
		return nil
	})
	return v
}

// domainName sets the sysctl that holds a container's domain.
func domainName(sysctls *map[string]string) value {
	const longest = 64 // the kernel's limit
	return custom("", func(flag, given string) error {
		odd := func(r rune) bool { return r <= ' ' || r > '~' }
		switch {
		case given == "":
			return nil
		case len(given) > longest || strings.ContainsFunc(given, odd):
			return badValue(flag, given, fmt.Errorf("expected a domain of at most %d characters", longest))
		case *sysctls == nil:
			*sysctls = map[string]string{}
		}
		(*sysctls)["kernel.domainname"] = given
		return nil
	})
}

// appendAll returns the function that appends all values of a flag to a list.
func appendAll[T any](field *[]T, parse func([]string) ([]T, error)) func(string, []string) error {
	return func(_ string, args []string) error {
		added, err := parse(args)
		*field = append(*field, added...)
		return err
	}
}

// drop deletes the matching elements of a list, and reports whether there were any.
func drop[T any](field *[]T, match func(T) bool) bool {
	before := len(*field)
	*field = slices.DeleteFunc(*field, match)
	return len(*field) < before
}

func hosts(field *[]model.HostEntry) value {
	edit := func(do func(model.HostEntry) error) func(string, []string) error {
		return func(flag string, args []string) error {
			for _, arg := range args {
				h, err := parse.Host(flag, arg)
				if err != nil {
					return err
				}
				if err := do(h); err != nil {
					return badValue(flag, arg, err)
				}
			}
			return nil
		}
	}
	return list(edit(func(h model.HostEntry) error {
		*field = append(*field, h)
		return nil
	}), edit(func(gone model.HostEntry) error {
		if !drop(field, func(h model.HostEntry) bool { return h == gone }) {
			return errNoEntry
		}
		return nil
	}))
}

// constraints are stored in swarmnet's spelling, and removed by any.
func constraints(field *[]string) value {
	had := slices.Clone(*field)
	spelled := func(text string) string {
		if c, err := model.ParseConstraint(text); err == nil {
			return c.String()
		}
		return text // the validation of the spec tells the reason
	}
	return list(each(func(arg string) error {
		*field = append(*field, spelled(arg))
		return nil
	}), each(func(arg string) error {
		same := func(c string) bool { return spelled(c) == spelled(arg) }
		if !slices.ContainsFunc(had, same) {
			return fmt.Errorf("the service has no such constraint, it has %q", had)
		}
		drop(field, same)
		return nil
	}))
}

// preferences leaves out those that change nothing.
func preferences(field *[]string) value {
	return list(each(func(arg string) error {
		key, err := parse.Spread(arg)
		if key != "" && !slices.Contains(*field, key) {
			*field = append(*field, key)
		}
		return err
	}), each(func(arg string) error {
		key, err := parse.Spread(strings.TrimSpace(arg))
		if err == nil && key != "" && !drop(field, func(k string) bool { return k == key }) {
			return errNoEntry
		}
		return err
	}))
}

// ports removes the ports that have all the settings of a value.
func ports(field *[]model.PortSpec) value {
	return list(appendAll(field, parse.AllPublish), func(flag string, args []string) error {
		for _, arg := range args {
			gone, err := parse.Publish(arg)
			if err != nil {
				return fmt.Errorf("--%s: %w", flag, err)
			}
			byTarget := map[model.PortSpec]model.PortSpec{}
			for _, p := range gone {
				byTarget[parse.Target(p)] = p
			}
			hasMode := strings.Contains(","+arg, ",mode=") // otherwise it is only the default
			isNamed := func(p model.PortSpec) bool {
				named, hasTarget := byTarget[parse.Target(p)]
				isOnAddress := !named.HostIP.IsValid() || p.HostIP == named.HostIP && p.HostRange() == named.HostRange()
				return hasTarget && isOnAddress && (named.Published == 0 || p.Published == named.Published) &&
					(named.Name == "" || p.Name == named.Name) && (!hasMode || p.Mode == named.Mode)
			}
			if !drop(field, isNamed) {
				return badValue(flag, arg, errors.New("the service does not publish it: give PUB:TARGET as in its spec, "+
					"or only TARGET for all ports of that"))
			}
		}
		return nil
	})
}

// networks removes nothing: see NetworksToLeave.
func networks(field *[]model.NetworkAttachment) value {
	return list(appendAll(field, parse.Attachments), func(string, []string) error { return nil })
}
