package cli

import (
	"cmp"
	"errors"
	"math/big"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// flagOf has the flags for fields of requests that an error may name.
var flagOf = map[string]string{
	"attachable": "--attachable", "cert_path": "--cert-path", "force": "--force", "host": "--host", "ingress": "--ingress", "ipv6": "--ipv6",
	"networks": "--network", "rotate": "--rotate", "subnet": "--subnet",
}

// explain returns the text of an error, with the flag that it is about. The servers know no flags.
func explain(err error) string {
	if flag := flagOf[cmp.Or(wire.ErrorInfoOf(err).Field, wire.FieldOf(err))]; flag != "" {
		return ops.Message(err) + " (" + flag + ")"
	}
	return ops.Message(err)
}

// withCommand replaces the name of a gRPC method in the refusal of a role by the command that the user has typed.
func withCommand(text string, cmd *cobra.Command) string {
	const needs = " needs the role "
	if !strings.Contains(text, needs) {
		return text
	}
	method := regexp.MustCompile(`\b[A-Z]\w*/[A-Z]\w*` + needs)
	return method.ReplaceAllLiteralString(text, "`"+cmd.CommandPath()+"`"+needs)
}

// flagError explains an error in the flags, and suggests a flag with a similar name.
func flagError(cmd *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if why := describeBadValue(invalid.GetFlag().Value.Type(), invalid.GetValue()); why != "" {
			return usagef("--%s %q: %s", invalid.GetFlag().Name, invalid.GetValue(), why)
		}
	}
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return usagef("%w: see `%s --help`", err, cmd.CommandPath())
	}
	name := unknown.GetSpecifiedName()
	if name == "link" && cmd.Name() == "run" {
		return usagef("--link is not supported: put both containers on a network from `swarmnet network create`, " +
			"where they find each other by name")
	}
	if near := suggestFlag(cmd, name); near != "" {
		return usagef("`%s` has no flag %s: did you mean --%s?", cmd.CommandPath(), dashed(name), near)
	}
	return usagef("`%s` has no flag %s: `%s --help` lists them", cmd.CommandPath(), dashed(name), cmd.CommandPath())
}

// describeBadValue explains the refusal of a truth value or a number. pflag calls a number that is too large no integer.
func describeBadValue(flagType, value string) string {
	number, isWhole := new(big.Int).SetString(value, 0)
	switch kind := strings.TrimRight(flagType, "0123456789"); {
	case kind == "bool":
		return "expected true or false"
	case kind == "float":
		return "expected a number"
	case kind == "int" && isWhole, kind == "uint" && isWhole && number.Sign() > 0:
		return "the number is out of range"
	case kind == "int":
		return "expected a whole number"
	case kind == "uint":
		return "expected a whole number from 0"
	}
	return ""
}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}
