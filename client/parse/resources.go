package parse

import (
	"cmp"
	"errors"
	"math/big"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// The parsers of this file and of mount.go serve several flags each, so the caller adds the flag to an error.

// scaled returns a decimal number times unit, rounded up, so that a tiny limit does not become none.
func scaled(s string, unit int64) (uint64, bool) {
	if strings.Trim(s, "0123456789.") != "" || len(s) > 40 {
		return 0, false
	}
	r, ok := new(big.Rat).SetString(s)
	if !ok {
		return 0, false
	}
	r.Mul(r, big.NewRat(unit, 1))
	n := new(big.Int).Quo(r.Num(), r.Denom())
	if !r.IsInt() {
		n.Add(n, big.NewInt(1))
	}
	return n.Uint64(), n.IsInt64()
}

// Bytes parses a size such as 512m, 1.5GB or 2GiB. All units are powers of 1024, as in Docker.
func Bytes(s string) (uint64, error) {
	s, unit := strings.TrimSuffix(strings.ToLower(s), "b"), int64(1)
	for i, letter := range []string{"k", "m", "g", "t", "p"} {
		if rest, ok := strings.CutSuffix(strings.TrimSuffix(s, "i"), letter); ok {
			s, unit = rest, 1<<(10*(i+1))
			break
		}
	}
	n, ok := scaled(strings.TrimSpace(s), unit)
	if !ok {
		return 0, errors.New("expected a size such as 512m or 1.5g")
	}
	return n, nil
}

// NanoCPUs parses a number of processors, and returns billionths.
func NanoCPUs(s string) (uint64, error) {
	n, ok := scaled(s, 1e9)
	if !ok {
		return 0, errors.New("expected a number of processors such as 0.5 or 2")
	}
	return n, nil
}

// Pids parses a number of processes. Both 0 and -1 mean no limit.
func Pids(s string) (uint64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < -1 {
		return 0, errors.New("expected a number of processes, or 0 for no limit")
	}
	return model.PidsLimit(cmp.Or(n, -1)), nil
}

// Ulimit parses NAME=SOFT[:HARD].
func Ulimit(s string) (model.Ulimit, error) {
	name, values, _ := strings.Cut(s, "=")
	soft, hard, both := strings.Cut(values, ":")
	if !both {
		hard = soft
	}
	u := model.Ulimit{Name: name, Soft: model.Unlimited, Hard: model.Unlimited}
	var err error
	if soft != "unlimited" {
		u.Soft, err = strconv.ParseInt(soft, 10, 64)
	}
	if hard != "unlimited" && err == nil {
		u.Hard, err = strconv.ParseInt(hard, 10, 64)
	}
	if err != nil {
		return u, errors.New("expected NAME=SOFT[:HARD], such as nofile=1024:4096")
	}
	return u, u.Validate()
}

// Capability parses ALL or the name of a capability, in any case and with or without CAP_.
func Capability(s string) (string, error) {
	name := strings.ToUpper(strings.TrimSpace(s))
	if name != model.AllCapabilities {
		name = "CAP_" + strings.TrimPrefix(name, "CAP_")
	}
	return name, model.Privileges{CapAdd: []string{name}}.Validate()
}

// NoNewPrivileges parses a --security-opt.
func NoNewPrivileges(s string) (bool, error) {
	name, value, given := strings.Cut(strings.Replace(s, ":", "=", 1), "=")
	on, err := strconv.ParseBool(value)
	if name != "no-new-privileges" || given && err != nil {
		return false, errors.New("the only option is no-new-privileges[=true|false]")
	}
	return on || !given, nil
}

// Spread parses a placement preference, spread=KEY, and returns the key to store. That is empty if the preference
// changes nothing.
func Spread(s string) (string, error) {
	key, ok := strings.CutPrefix(s, "spread=")
	if !ok {
		return "", errors.New("expected spread=node.labels.NAME")
	}
	return model.SpreadKey(key)
}
