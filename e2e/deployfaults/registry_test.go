package deployfaults

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

// registry has the images of all releases.
type registry struct {
	registrytest.Registry
	host string
	// onRequest is called before each answer, if it is set.
	onRequest atomic.Pointer[func()]
	isDown    atomic.Bool
	limited   atomic.Int64 // the number of requests that get 429 next
}

func newRegistry(t *testing.T) *registry {
	r := &registry{}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.host = server.Listener.Addr().String()
	return r
}

// push stores an image, and returns its name with the digest.
func (r *registry) push(tag string) string {
	name := r.host + "/app:" + tag
	image := labimage.New(map[string]any{"Cmd": []string{"serve", tag}})
	return name + "@" + r.Push(tag, image.Archive(name))
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if count := r.onRequest.Load(); count != nil {
		(*count)()
	}
	switch {
	case r.isDown.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.limited.Add(-1) >= 0:
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		r.Registry.ServeHTTP(w, req)
	}
}
