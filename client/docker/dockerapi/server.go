// Package dockerapi serves Docker's Engine API as a client of the gRPC API. It stores nothing and has no rights:
// each gRPC call gets the context of its HTTP request, which names the caller.
package dockerapi

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// The oldest and the newest version of the API are 1.MINOR.
const (
	oldestMinor = 24
	newestMinor = 47
)

func apiVersion(minor int) string { return "1." + strconv.Itoa(minor) }

// route answers the requests with a pattern of http.ServeMux, without the version. If serve returns an error before it
// has begun its answer, the client gets that error.
type route struct {
	pattern string
	serve   func(*call) error
}

func routes() []route { return slices.Concat(clusterRoutes(), nodeRoutes(), refusals()) }

// Host describes the machine of the node, which need not be the machine of the handler.
type Host struct {
	Arch   string // as Go names it
	CPUs   int
	Memory uint64
	Uptime time.Duration // clients only use the difference of two readings
}

// Options are the settings of a handler.
type Options struct {
	Host func() Host
	// OCIRuntime is the program that starts the node's containers; empty: runc.
	OCIRuntime string
	// OneNode keeps the handler from looking for a container on other nodes.
	OneNode bool
	// Admit may change or refuse a container before its creation. It may be nil.
	Admit func(context.Context, *model.TaskSpec) error
	// RelayedTo is the node, if the client reaches it through a manager. The handler then shares and records its tags.
	RelayedTo string
	// RefuseUnusedImages fails a load or tag if the name still means another image in the cluster. It is for builders,
	// which hide warnings. Other clients may be about to load the same image into a manager.
	RefuseUnusedImages bool
	// RefusedWrite gets the route of each change that the caller's role does not allow. It may be nil.
	RefusedWrite func(ctx context.Context, route string)
}

// Handler returns the handler of the API.
func Handler(client ops.Client, options Options) http.Handler {
	mux := http.NewServeMux()
	for _, r := range routes() {
		mux.HandleFunc(r.pattern, func(w http.ResponseWriter, req *http.Request) {
			c := w.(*call)
			c.req = req
			defer func() { c.takeRelayed()() }()
			err := r.serve(c)
			isRead := req.Method == http.MethodGet || req.Method == http.MethodHead
			if options.RefusedWrite != nil && !isRead && status.Code(err) == codes.PermissionDenied {
				options.RefusedWrite(req.Context(), r.pattern)
			}
			c.finish(err)
		})
	}
	attached := new(deliveries)
	versioned := regexp.MustCompile(`^/v(\d{1,4})\.(\d{1,4})(/.*)$`)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		c := &call{ResponseWriter: w, ctx: req.Context(), ops: client, minor: newestMinor, attached: attached}
		c.options = options
		w.Header().Set("Api-Version", apiVersion(newestMinor))
		w.Header().Set("Ostype", "linux")
		w.Header().Set("Server", "swarmnet")
		if m := versioned.FindStringSubmatch(req.URL.Path); m != nil {
			c.minor, _ = strconv.Atoi(m[2])
			if m[1] != "1" || c.minor < oldestMinor || c.minor > newestMinor {
				c.finish(wrongVersion(m[1], c.minor))
				return
			}
			req = req.Clone(req.Context())
			req.URL.Path, req.URL.RawPath = m[3], ""
		}
		mux.ServeHTTP(c, req)
	})
}

// wrongVersion has the words that clients look for in Docker's answer.
func wrongVersion(major string, minor int) error {
	text := fmt.Sprintf("client version %s.%d is too ", major, minor)
	if major == "0" || major == "1" && minor < oldestMinor {
		return invalid("%sold. Minimum supported API version is %s", text, apiVersion(oldestMinor))
	}
	return invalid("%snew. Maximum supported API version is %s", text, apiVersion(newestMinor))
}
