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

	"github.com/swarmnet/swarmnet/client/filter"
)

// column is a column of a table: its heading and the field of the row. --format json prints the same fields, and
// templates use their names.
type column[R any] struct{ heading, field string }

func (c column[R]) isSet(row R) bool {
	return c.field != "" && !reflect.ValueOf(row).FieldByName(c.field).IsZero()
}

// lister describes an ls command for objects T that are shown as rows R, which are flat structs.
type lister[T, R any] struct {
	use, short, long, example string
	columns                   []column[R]
	columnsByFlags            func() []column[R] // replaces columns, unless it is nil
	optional                  column[R]          // ends the default table if a row has a value for it
	quiet                     func(R) string
	quietText                 string // help of --quiet; default: ids only
	filters                   filter.Table[T]
	// nodeKey is a filter by the name of a node, or empty. It also accepts self, and refuses a node that does not exist.
	nodeKey string
	limit   *int // maximum number of rows; nil or 0: all
	// notes returns lines to print below a table. It may be nil.
	notes func([]T) []string
	// list returns the objects. It may leave out those that cannot pass the filters.
	list func(ctx context.Context, given listFlags) ([]T, error)
	row  func(obj T, noTrunc bool) R
}

// listFlags are the flags that decide what an ls command has to read.
type listFlags struct {
	filters filter.Args
	noTrunc bool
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
		args, err := filter.Parse(filters)
		if err != nil {
			return filterError(err)
		}
		if err := a.replaceSelf(cmd.Context(), args[l.nodeKey]); err != nil {
			return err
		}
		pass, err := l.filters.Compile(args)
		if err != nil {
			return filterError(err)
		}
		if l.columnsByFlags != nil {
			l.columns = l.columnsByFlags()
		}
		out, err := newPrinter(format, l.columns)
		if err != nil {
			return err
		}
		objs, err := l.list(cmd.Context(), listFlags{args, noTrunc})
		if err != nil {
			return err
		}
		var rows []R
		for _, o := range objs {
			if pass(o) && (l.limit == nil || *l.limit == 0 || len(rows) < *l.limit) {
				rows = append(rows, l.row(o, noTrunc))
			}
		}
		if len(rows) == 0 {
			if err := a.checkNodes(cmd.Context(), args[l.nodeKey]); err != nil {
				return err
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
		addFilterFlag(a, cmd, &filters, "f", "show", l.filters)
	}
	if l.quietText == "" {
		l.quietText = "print only IDs"
	}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, l.quietText)
	cmd.Flags().BoolVar(&noTrunc, "no-trunc", false, "do not truncate output")
	a.mustCompleteFlag(cmd, "format", completeFormat("table", "json"))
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

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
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
