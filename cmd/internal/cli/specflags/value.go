package specflags

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// value is the type of a flag, with its parser and its field.
type value struct {
	// declare adds the flag to a set. It returns the function that reads the flag.
	declare func(fl *pflag.FlagSet, name, letter, help string) func() any
	set     func(flag string, given any) error
	words   []string // all possible values, if they are few
	files   bool     // the flag names files, and set gets their lines

	list   bool // set adds to a list
	remove func(flag string, args []string) error
}

// commaList is a repeatable flag that also splits its values at commas.
type commaList []string

type flagType interface {
	string | bool | int | uint16 | uint32 | float64 | time.Duration | []string | commaList
}

// custom returns a flag of type T with a default. set is only called if the flag is given.
func custom[T flagType](initial T, set func(flag string, given T) error) value {
	declare := func(fl *pflag.FlagSet, name, letter, help string) func() any {
		given := initial
		switch p := any(&given).(type) {
		case *string:
			fl.StringVarP(p, name, letter, *p, help)
		case *bool:
			fl.BoolVarP(p, name, letter, *p, help)
		case *int:
			fl.IntVarP(p, name, letter, *p, help)
		case *uint16:
			fl.Uint16VarP(p, name, letter, *p, help)
		case *uint32:
			fl.Uint32VarP(p, name, letter, *p, help)
		case *float64:
			fl.Float64VarP(p, name, letter, *p, help)
		case *time.Duration:
			fl.DurationVarP(p, name, letter, *p, help)
		case *[]string:
			fl.StringArrayVarP(p, name, letter, *p, help)
		case *commaList:
			fl.StringSliceVarP((*[]string)(p), name, letter, *p, help)
		}
		return func() any { return given }
	}
	return value{declare: declare, set: func(flag string, given any) error { return set(flag, given.(T)) }}
}

// plain copies a flag to a field of the same type. The default is the field's value in DefaultServiceSpec.
func plain[T flagType](field *T) value {
	return custom(*field, func(_ string, given T) error {
		*field = given
		return nil
	})
}

// converted sets a field by a parser whose errors name the flag.
func converted[T flagType, F any](field *F, parse func(flag string, given T) (F, error)) value {
	var none T
	return custom(none, func(flag string, given T) (err error) {
		*field, err = parse(flag, given)
		return err
	})
}

// parsed sets a field by a parser of text. Its errors get the flag and the text as a prefix.
func parsed[F any](field *F, parse func(string) (F, error)) value {
	return converted(field, func(flag, given string) (F, error) {
		v, err := parse(given)
		return v, badValue(flag, given, err)
	})
}

// ignoreFlag adapts a parser that knows the name of its flag.
func ignoreFlag[T, F any](parse func(T) (F, error)) func(string, T) (F, error) {
	return func(_ string, given T) (F, error) { return parse(given) }
}

func badValue(flag, given string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("--%s %q: %w", flag, parse.HideOptions(given), err)
}

// enum sets a field to one of the values of an enumeration. The shell completes their names.
func enum[E interface {
	~uint8
	fmt.Stringer
}](field *E, parse func(string) (E, error)) value {
	v := custom((*field).String(), func(flag, given string) (err error) {
		if *field, err = parse(given); err != nil {
			return fmt.Errorf("--%s: %w", flag, err)
		}
		return nil
	})
	for e := E(0); ; e++ {
		if _, err := parse(e.String()); err == nil {
			v.words = append(v.words, e.String())
		} else if e > 0 { // the zero value may be a default without a name
			return v
		}
	}
}

// either sets a field by one of two words.
func either(field *bool, forFalse, forTrue string) value {
	v := parsed(field, func(given string) (bool, error) {
		if given != forFalse && given != forTrue {
			return false, fmt.Errorf("expected %s or %s", forFalse, forTrue)
		}
		return given == forTrue, nil
	})
	v.words = []string{forFalse, forTrue}
	return v
}

// duration is like plain, but refuses a negative value.
func duration(field *time.Duration) value {
	return custom(*field, func(flag string, given time.Duration) error {
		*field = given
		if given < 0 {
			return fmt.Errorf("--%s %v cannot be negative", flag, given)
		}
		return nil
	})
}

// drainDelay parses a time, or auto for the default.
func drainDelay(text string) (time.Duration, error) {
	if text == "auto" {
		return 0, nil
	}
	delay, err := time.ParseDuration(text)
	if err != nil || delay < 0 {
		return 0, errors.New("expected a time such as 20s or 0s, or auto")
	}
	return max(delay, model.NoDrainDelay), nil
}

// prefer replaces a service's preferences.
func prefer(field *[]string) value {
	return converted(field, func(flag string, given []string) ([]string, error) {
		list, err := model.ParsePrefer(strings.Join(given, ","))
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", flag, err)
		}
		return list, nil
	})
}

// grace is like duration, for a grace period: see parse.Grace.
func grace(field *time.Duration) value {
	return custom(*field, func(flag string, given time.Duration) error {
		*field = parse.Grace(given)
		if given < 0 {
			return fmt.Errorf("--%s %v cannot be negative", flag, given)
		}
		return nil
	})
}

// ratio is like plain, for a number from 0 to 1.
func ratio(field *float64) value {
	return custom(*field, func(flag string, given float64) error {
		*field = given
		if given < 0 || given > 1 {
			return fmt.Errorf("--%s %v: expected a number from 0 to 1", flag, given)
		}
		return nil
	})
}

// counter is a switch that increases a field.
func counter(field *uint64) value {
	return custom(false, func(_ string, on bool) error {
		if on {
			*field++
		}
		return nil
	})
}

// linesOfFiles makes a repeatable flag take files. v gets their lines.
func linesOfFiles(v value) value {
	v.files, v.list = true, false
	return v
}
