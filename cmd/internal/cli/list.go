package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"text/template"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// column is a column of a table: its heading and the field of the row. --format json prints the same fields, and
// templates use their names.
type column[R any] struct{ heading, field string }

func (c column[R]) isSet(row R) bool {
	return c.field != "" && !reflect.ValueOf(row).FieldByName(c.field).IsZero()
}

// filterFunc reports whether an object matches one value of a --filter.
type filterFunc[T any] func(obj T, value string) bool

// lister describes an ls command for objects T that are shown as rows R, which are flat structs.
type lister[T, R any] struct {
	use, short, long, example string
	columns                   []column[R]
	columnsByFlags            func() []column[R] // replaces columns, unless it is nil
	optional                  column[R]          // ends the default table if a row has a value for it
	quiet                     func(R) string
	quietText                 string // help of --quiet; default: ids only
	filters                   map[string]filterFunc[T]
	// values lists all values of filter keys that have few. hints lists some values of keys that have many.
	values, hints map[string][]string
	limit         *int // maximum number of rows; nil or 0: all
	// notes returns lines to print below a table. It may be nil.
	notes func([]T) []string
	// list returns the objects. It may leave out those that cannot pass the filters.
	list func(ctx context.Context, given listFlags) ([]T, error)
	row  func(obj T, noTrunc bool) R
}

// listFlags are the flags that decide what an ls command has to read.
type listFlags struct {
	filters []string
	noTrunc bool
}

// selector selects the objects that can pass the filters id, name and label, if name means a prefix.
func (f listFlags) selector() *pb.Selector {
	return ops.Filtered(valuesOf(f.filters, "id"), valuesOf(f.filters, "name"), valuesOf(f.filters, "label"))
}

func lsCmd[T, R any](a *app, l lister[T, R]) *cobra.Command {
	var (
		format  string
		filters []string
		quiet   bool
		noTrunc bool
	)
	if l.use == "" {
		l.use = "ls"
	}
	cmd := &cobra.Command{Use: l.use, Aliases: []string{"list"}, Short: l.short, Long: l.long, Example: l.example, Args: exactly(), ValidArgsFunction: cobra.NoFileCompletions, RunE: func(cmd *cobra.Command, _ []string) error {
		pass, err := parseFilters(filters, l.filters)
		if err == nil {
			err = checkFilters(filters, l.values)
		}
		if err != nil {
			return err
		}
		if l.columnsByFlags != nil {
			l.columns = l.columnsByFlags()
		}
		out, err := newPrinter(format, l.columns)
		if err != nil {
			return err
		}
		objs, err := l.list(cmd.Context(), listFlags{filters, noTrunc})
		if err != nil {
			return err
		}
		var rows []R
		for _, o := range objs {
			if pass(o) && (l.limit == nil || *l.limit == 0 || len(rows) < *l.limit) {
				rows = append(rows, l.row(o, noTrunc))
			}
		}
		if quiet {
			for _, r := range rows {
				fmt.Fprintln(a.stdout, l.quiet(r))
			}
			return nil
		}
		if format == "json" {
			if t, old := a.old.since(); old {
				return printOld(a.stdout, rows, t)
			}
		}
		if slices.ContainsFunc(rows, l.optional.isSet) {
			out, err = newPrinter(format, append(slices.Clip(l.columns), l.optional))
			if err != nil {
				return err
			}
		}
		if err := out(a.stdout, rows); err != nil || l.notes == nil || !strings.HasPrefix(format, "table") {
			return err
		}
		for _, n := range l.notes(objs) {
			fmt.Fprintln(a.stderr, printable(n))
		}
		return nil
	}}
	if l.use != "ls" {
		cmd.Aliases = nil
	}
	cmd.Flags().StringVar(&format, "format", "table", "table, json, 'table TEMPLATE' or TEMPLATE (Go)")
	if l.filters != nil {
		cmd.Flags().StringArrayVarP(&filters, "filter", "f", nil, "show only matches of KEY=VALUE; keys: "+strings.Join(sortedKeys(l.filters), ", "))
	}
	if l.quietText == "" {
		l.quietText = "print only IDs"
	}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, l.quietText)
	cmd.Flags().BoolVar(&noTrunc, "no-trunc", false, "do not truncate output")
	a.mustCompleteFlag(cmd, "format", completeFormat("table", "json"))
	if l.filters != nil {
		a.mustCompleteFlag(cmd, "filter", completeFilter(sortedKeys(l.filters), l.values, l.hints))
	}
	return cmd
}

// printOld prints rows as --format json does, each with the time up to which it is complete.
func printOld[R any](w io.Writer, rows []R, t time.Time) error {
	for _, r := range rows {
		b, err := withAsOf(r, t)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s\n", b); err != nil {
			return err
		}
	}
	return nil
}

// checkFilters returns an error for values that are impossible for their key.
func checkFilters(filters []string, values map[string][]string) error {
	for _, f := range filters {
		k, v, _ := strings.Cut(f, "=")
		if known, ok := values[k]; ok && !slices.Contains(known, v) {
			return usagef("--filter %q: expected one of %s", f, strings.Join(known, ", "))
		}
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// parseFilters parses KEY=VALUE filters. An object must match every key, and at least one value of each key.
func parseFilters[T any](args []string, known map[string]filterFunc[T]) (func(T) bool, error) {
	values := map[string][]string{}
	for _, arg := range args {
		k, v, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, usagef("--filter %q: expected KEY=VALUE", arg)
		}
		if _, ok := known[k]; !ok {
			return nil, usagef("--filter %q: there is no key %q; expected one of %s", arg, k, strings.Join(sortedKeys(known), ", "))
		}
		values[k] = append(values[k], v)
	}
	return func(obj T) bool {
		for k, vs := range values {
			if !ops.MatchFilter(k, vs, func(v string) bool { return known[k](obj, v) }) {
				return false
			}
		}
		return true
	}, nil
}

var fieldInTemplate = regexp.MustCompile(`\.[A-Z][A-Za-z]*`)

// newPrinter returns the function that prints rows in a --format.
func newPrinter[R any](format string, columns []column[R]) (func(io.Writer, []R) error, error) {
	heading := map[string]string{}
	for _, c := range columns {
		heading[c.field] = c.heading
	}
	switch {
	case format == "json":
		return func(w io.Writer, rows []R) error {
			for _, r := range rows {
				if err := json.NewEncoder(w).Encode(r); err != nil {
					return err
				}
			}
			return nil
		}, nil
	case format == "table" || format == "":
		var head, cells []string
		for _, c := range columns {
			head = append(head, c.heading)
			cells = append(cells, "{{."+c.field+"}}")
		}
		return table[R](strings.Join(head, "\t"), strings.Join(cells, "\t"))
	case strings.HasPrefix(format, "table "):
		body := unescape(strings.TrimPrefix(format, "table "))
		head := regexp.MustCompile(`\{\{[^}]*\}\}`).ReplaceAllStringFunc(body, func(action string) string {
			f := strings.TrimPrefix(fieldInTemplate.FindString(action), ".")
			if _, name, ok := strings.Cut(action, `.Label "`); ok {
				f, _, _ = strings.Cut(name, `"`)
			}
			if h, ok := heading[f]; ok {
				return h
			}
			return strings.ToUpper(f)
		})
		return table[R](head, body)
	}
	t, err := parseTemplate(unescape(format))
	if err != nil {
		return nil, err
	}
	return func(w io.Writer, rows []R) error { return eachRow(w, t, rows) }, nil
}

func table[R any](head, body string) (func(io.Writer, []R) error, error) {
	t, err := parseTemplate(body)
	if err != nil {
		return nil, err
	}
	return func(w io.Writer, rows []R) error {
		tw := tabwriter.NewWriter(w, 10, 1, 3, ' ', 0)
		fmt.Fprintln(tw, head)
		if err := eachRow(tw, t, printableRows(rows)); err != nil {
			return err
		}
		return tw.Flush()
	}, nil
}

// printableRows returns a copy of rows in which no text can break a table.
func printableRows[R any](rows []R) []R {
	rows = slices.Clone(rows)
	for i := range rows {
		for _, f := range reflect.ValueOf(&rows[i]).Elem().Fields() {
			if f.Kind() == reflect.String && f.CanSet() {
				f.SetString(printable(f.String()))
			}
		}
	}
	return rows
}

func eachRow[R any](w io.Writer, t *template.Template, rows []R) error {
	for _, r := range rows {
		if err := t.Execute(w, r); err != nil {
			return templateError(err, reflect.TypeFor[R]())
		}
		fmt.Fprintln(w)
	}
	return nil
}

// valuesOf returns the different values that filters have for a key.
func valuesOf(filters []string, key string) (values []string) {
	for _, f := range filters {
		if v, ok := cutKey(f, key); ok && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	return values
}
