package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/model"
)

// prettyPrint writes an object as indented "Key: value" lines, without empty values. Lists of records are tables.
func prettyPrint(w io.Writer, v view.Value, depth int) {
	indent := strings.Repeat(" ", depth)
	switch x := v.Any().(type) {
	case []view.Field:
		for _, f := range x {
			switch {
			case f.Value.Empty():
			case f.Value.Scalar():
				fmt.Fprintf(w, "%s%s:\t%v\n", indent, printable(f.Name), printable(fmt.Sprint(f.Value.Any())))
			default:
				fmt.Fprintf(w, "%s%s:\n", indent, printable(f.Name))
				prettyPrint(w, f.Value, depth+1)
			}
		}
	case []view.Value:
		if rows, ok := tableRows(x); ok {
			table := tabwriter.NewWriter(w, 0, 1, 2, ' ', 0)
			for _, row := range rows {
				fmt.Fprintln(table, indent+strings.Join(row, "\t"))
			}
			table.Flush()
			return
		}
		for _, e := range x {
			if e.Scalar() {
				fmt.Fprintf(w, "%s%v\n", indent, printable(fmt.Sprint(e.Any())))
				continue
			}
			prettyPrint(w, e, depth)
		}
	}
}

// tableRows returns a heading and a row for each record. ok is false if an item is no record, or has nested records.
func tableRows(records []view.Value) (rows [][]string, ok bool) {
	var columns []string
	cellsOf := make([]map[string]string, len(records))
	for i, record := range records {
		fields, isRecord := record.Any().([]view.Field)
		if !isRecord {
			return nil, false
		}
		cellsOf[i] = map[string]string{}
		for _, f := range fields {
			if f.Value.Empty() || f.Name == "Meta" { // revisions and times would double the width
				continue
			}
			cell, fits := tableCell(f.Value)
			if !fits {
				return nil, false
			}
			column := printable(f.Name)
			cellsOf[i][column] = cell
			if !slices.Contains(columns, column) {
				columns = append(columns, column)
			}
		}
	}
	rows = [][]string{columns}
	for _, cells := range cellsOf {
		row := make([]string, len(columns))
		for i, column := range columns {
			row[i] = cmp.Or(cells[column], "-")
		}
		rows = append(rows, row)
	}
	return rows, true
}

var wholeID = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[0-9a-z]{25}$`)
})

// tableCell returns the text of a scalar, or of a list of them. Ids are as short as in other tables.
func tableCell(v view.Value) (text string, fits bool) {
	items, isList := v.Any().([]view.Value)
	if !isList {
		items = []view.Value{v}
	}
	texts := make([]string, len(items))
	for i, item := range items {
		if !item.Scalar() {
			return "", false
		}
		texts[i] = printable(fmt.Sprint(item.Any()))
		if wholeID().MatchString(texts[i]) {
			texts[i] = model.ShortID(texts[i])
		}
	}
	return strings.Join(texts, ", "), true
}
