package dockerapi

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
)

// filters reads the query's filters.
func (c *call) filters() (filter.Args, error) { return parseFilters(c.query("filters")) }

// parseFilters reads {"KEY":{"VALUE":true}}, and the older {"KEY":["VALUE"]}.
func parseFilters(text string) (filter.Args, error) {
	var raw map[string]json.RawMessage
	if text != "" && json.Unmarshal([]byte(text), &raw) != nil {
		return nil, invalid("invalid filter: %q is not a JSON object", text)
	}
	args := filter.Args{}
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		var list []string
		if json.Unmarshal(raw[key], &list) != nil {
			var set map[string]bool
			if json.Unmarshal(raw[key], &set) != nil {
				return nil, &filter.Error{Filter: key, Reason: "its values must be a list or a set of strings"}
			}
			list = slices.Sorted(maps.Keys(set))
		}
		if len(list) > 0 {
			args[key] = list
		}
	}
	return args, nil
}

// compileFilters returns the query's filters, and their test by a table.
func compileFilters[T any](c *call, table filter.Table[T]) (filter.Args, filter.Test[T], error) {
	args, err := c.filters()
	if err != nil {
		return nil, nil, err
	}
	pass, err := table.Compile(args)
	return args, pass, err
}

// readPruneFilters gives the query's filters to a prune.
func (c *call) readPruneFilters(p *ops.Prune, kind ops.PruneKind) error {
	args, err := c.filters()
	if err != nil {
		return err
	}
	return p.SetFilters(kind, args, time.Now())
}
