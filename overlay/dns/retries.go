package dns

import (
	"maps"
	"strings"
	"sync"
	"time"

	mdns "github.com/miekg/dns"
)

// retryWindow is the time in which a client's resolver goes through its search domains, even on a busy host.
const retryWindow = 5 * time.Second

// retries has the queries that a client is about to send, because a name of the cluster had no record for it. glibc,
// Go and c-ares then append each search domain, whatever the answer was, and a wildcard there would give them an outside
// host. Such a query looks like any other. So each empty answer denies one query of its type in each domain, and a
// program that asks for the long name afterwards gets it.
type retries struct {
	mu       sync.Mutex
	expected map[retry]pendingRetries
	swept    time.Time
}

type retry struct {
	name  string // lower case, without a final dot
	qtype uint16
}

type pendingRetries struct {
	count int
	until time.Time
}

// expect records an empty answer.
func (r *retries) expect(name string, qtype uint16, domains []string, now time.Time) {
	leadsToAddress := qtype == mdns.TypeA || qtype == mdns.TypeAAAA || qtype == mdns.TypeSRV
	if len(domains) == 0 || !leadsToAddress {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expected == nil {
		r.expected = map[retry]pendingRetries{}
	}
	if now.Sub(r.swept) > retryWindow {
		maps.DeleteFunc(r.expected, func(_ retry, p pendingRetries) bool { return now.After(p.until) })
		r.swept = now
	}
	for _, domain := range domains {
		key := retry{name + "." + lower(strings.TrimSuffix(domain, ".")), qtype}
		r.expected[key] = pendingRetries{r.expected[key].count + 1, now.Add(retryWindow)}
	}
}

// take reports whether a query is an expected one, and counts it.
func (r *retries) take(name string, qtype uint16, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := retry{name, qtype}
	p := r.expected[key]
	if p.count > 1 && !now.After(p.until) {
		r.expected[key] = pendingRetries{p.count - 1, p.until}
	} else {
		delete(r.expected, key)
	}
	return !now.After(p.until)
}
