package dockerapi

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
)

// call is one request with its answer.
type call struct {
	http.ResponseWriter
	req   *http.Request
	ctx   context.Context // names the caller, so every gRPC call needs it or one that is derived from it
	ops   ops.Client
	minor int  // of the version that the client speaks
	begun bool // the status was sent, or the connection was taken over

	options  Options
	attached *deliveries // of all calls
	relayed  *relay.Node // see relayTo
}

func (c *call) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// conn returns the connection to the gRPC API.
func (c *call) conn() (grpc.ClientConnInterface, error) { return c.ops.Dial(c.ctx) }

// ref returns the part {ref} of the path.
func (c *call) ref() string { return c.req.PathValue("ref") }

func (c *call) query(name string) string { return c.req.URL.Query().Get(name) }

// flag returns a boolean of the query. As for Docker, all values but a few are true.
func (c *call) flag(name string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(strings.TrimSpace(c.query(name))))
}

// moment returns a time of the query, which has the form SECONDS[.FRACTION]. If it is absent or 0, it is the zero Time.
func (c *call) moment(name string) (time.Time, error) {
	text := c.query(name)
	if text == "" {
		return time.Time{}, nil
	}
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseUint(whole, 10, 37)
	nanos, err2 := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if err != nil || err2 != nil {
		return time.Time{}, invalid("%s: %q is not a number of seconds since 1970", name, text)
	}
	if seconds == 0 && nanos == 0 {
		return time.Time{}, nil
	}
	return time.Unix(int64(seconds), int64(nanos)), nil
}

// reply answers with a status and, unless v is nil, with v as JSON.
func (c *call) reply(status int, v any) error {
	if v == nil {
		c.begun = true
		c.WriteHeader(status)
		return nil
	}
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	c.begun = true
	c.Header().Set("Content-Type", "application/json")
	c.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	c.WriteHeader(status)
	_, _ = c.Write(append(body, '\n')) // only fails if the client has gone
	return nil
}

// finish tells the client of an error. It breaks an answer that has begun, so that this does not seem complete.
func (c *call) finish(err error) {
	switch {
	case err == nil:
	case c.begun:
		panic(http.ErrAbortHandler)
	default:
		status, message := describe(err)
		_ = c.reply(status, map[string]string{"message": message})
	}
}
