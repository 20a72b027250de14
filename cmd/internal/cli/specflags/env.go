package specflags

import (
	"os"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
)

// noValue stands for a variable that the caller lacks, until finishEnv. No real variable has a zero byte.
const noValue = "\x00"

func callersValue(name string) (string, bool) {
	if v, ok := os.LookupEnv(name); ok {
		return v, true
	}
	return noValue, true
}

// variables is like labels, for the environment.
func (d *draft) variables() value {
	env := &d.spec.Task.Env
	return list(func(_ string, args []string) (err error) {
		*env, err = parse.Env(slices.Concat(*env, args), callersValue)
		return err
	}, each(func(arg string) error {
		key := beforeEquals(arg)
		*env = slices.DeleteFunc(*env, func(kv string) bool { return beforeEquals(kv) == key })
		d.forgetUnset(key)
		return nil
	}))
}

func (d *draft) forgetUnset(name string) {
	d.container.UnsetEnv = slices.DeleteFunc(d.container.UnsetEnv, func(n string) bool { return n == name })
}

// finishEnv unsets the image's variables that were named without a value, as Docker does.
func (d *draft) finishEnv() error {
	var env []string
	for _, kv := range d.spec.Task.Env {
		name, value, _ := strings.Cut(kv, "=")
		d.forgetUnset(name)
		switch {
		case value != noValue:
			env = append(env, kv)
		case d.container.Image != "":
			d.container.UnsetEnv = append(d.container.UnsetEnv, name)
		default:
			_, err := parse.Env([]string{name}, os.LookupEnv) // it refuses the name
			return err
		}
	}
	d.spec.Task.Env = env
	return nil
}
