package flows

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"go4.org/netipx"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/tally"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// DefaultLimit and MaxLimit bound the flows of a report.
	DefaultLimit = 2000
	MaxLimit     = 10_000
	maxFilters   = 100
)

// Query is a valid ListFlowsRequest.
type Query struct {
	// Outcomes adds the outcomes to the report of a History. Older managers would take them for empty flows.
	Outcomes bool
	// Subnets has the addresses of the cluster's overlay networks. It may be nil.
	Subnets *netipx.IPSet

	since               time.Duration
	limit               int
	byService, bySource bool
	filters             map[string][]func(Key) bool
}

// FilterValues has the keys of filters, and all values of those that have few.
var FilterValues = map[string][]string{
	"service": nil, "from": nil, "to": nil, "node": nil, "port": nil,
	"protocol": {"tcp", "udp", "sctp", "dns"}, "verdict": {Accepted, Refused, NoBackend, Unresolved},
}

// Parse checks a request.
func Parse(req *pb.ListFlowsRequest) (Query, error) {
	q := Query{
		since: tally.Window, limit: int(cmp.Or(req.GetLimit(), DefaultLimit)), filters: map[string][]func(Key) bool{},
		byService: req.GetByService(), bySource: req.GetBySource(),
	}
	if req.GetSince() != nil {
		q.since = min(req.GetSince().AsDuration(), tally.Window)
	}
	switch {
	case q.since < 0:
		return q, errors.New("since lies in the future")
	case req.GetLimit() > MaxLimit:
		return q, fmt.Errorf("limit %d: at most %d flows are possible", req.GetLimit(), MaxLimit)
	case len(req.GetFilters()) > maxFilters:
		return q, fmt.Errorf("filter is given %d times: at most %d are possible", len(req.GetFilters()), maxFilters)
	}
	for _, text := range req.GetFilters() {
		key, value, _ := strings.Cut(text, "=")
		f, err := parseFilter(key, value)
		if err != nil {
			return q, fmt.Errorf("filter %q: %w", text, err)
		}
		q.filters[key] = append(q.filters[key], f)
	}
	return q, nil
}

func parseFilter(key, v string) (func(Key) bool, error) {
	if v == "" {
		return nil, errors.New("expected KEY=VALUE")
	}
	if values := FilterValues[key]; values != nil && !slices.Contains(values, v) {
		return nil, fmt.Errorf("expected one of %s", strings.Join(values, ", "))
	}
	switch key {
	case "service":
		return func(k Key) bool {
			return strings.EqualFold(k.From.Service, v) || strings.EqualFold(k.To.Service, v)
		}, nil
	case "node":
		return func(k Key) bool { return k.From.Node == v || k.To.Node == v }, nil
	case "protocol":
		return func(k Key) bool { return k.Protocol == v }, nil
	case "verdict":
		return func(k Key) bool { return k.Verdict == v }, nil
	case "from":
		is, err := parseParty(v)
		return func(k Key) bool { return is(k.From) }, err
	case "to":
		is, err := parseParty(v)
		return func(k Key) bool { return is(k.To) }, err
	case "port":
		port, err := strconv.ParseUint(v, 10, 16)
		if err != nil {
			return nil, errors.New("expected a number up to 65535")
		}
		return func(k Key) bool { return k.Port == uint16(port) }, nil
	}
	keys := slices.Sorted(maps.Keys(FilterValues))
	return nil, fmt.Errorf("there is no key %q; expected one of %s", key, strings.Join(keys, ", "))
}

// parseParty accepts a name, a task's slot or id, "outside", or a range of outside addresses.
func parseParty(v string) (func(Party) bool, error) {
	if s, err := model.ParseSource(v); s.Range.IsValid() || strings.Contains(v, "/") {
		return func(p Party) bool {
			a, err := netip.ParseAddr(p.Name)
			return err == nil && s.Range.Contains(a)
		}, err
	}
	slot, id := v+".", "."+model.ShortID(v)
	return func(p Party) bool {
		return p.Name == v || strings.EqualFold(p.group().Name, v) ||
			p.Kind == Task && (strings.HasPrefix(p.Name, slot) || strings.HasSuffix(p.Name, id))
	}, nil
}

func (q Query) matches(k Key) bool {
	for _, list := range q.filters {
		if !slices.ContainsFunc(list, func(f func(Key) bool) bool { return f(k) }) {
			return false
		}
	}
	return true
}

// group drops the detail that the query does not ask for.
func (q Query) group(k Key) Key {
	if q.byService {
		k.From, k.To = k.From.group(), k.To.group()
	}
	if !q.bySource {
		k.Source = ""
	}
	return k
}
