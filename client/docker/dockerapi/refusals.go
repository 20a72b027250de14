package dockerapi

import (
	"net/http"
	"regexp"
	"strings"
	"sync"
)

// refusals answer the routes of Docker that swarmnet lacks.
func refusals() []route {
	return []route{
		{"/", (*call).unmatched},
		{"GET /plugins/{ref...}", func(c *call) error {
			if name, ok := strings.CutSuffix(c.ref(), "/json"); ok { // `docker inspect` goes on only after 404
				return fail(http.StatusNotFound, "plugin %q not found: swarmnet has no plugins", name)
			}
			return c.refuseRoute()
		}},
		{"GET /plugins", func(c *call) error { return c.list().end(nil) }},
		{"POST /build/prune", func(c *call) error { // `docker system prune` ends with it
			return c.reply(http.StatusOK, map[string]any{"CachesDeleted": []string{}, "SpaceReclaimed": 0})
		}},
	}
}

// inspection matches a request for one object, whose name may have slashes.
var inspection = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(
		`^/(?:containers/(.+)/json|(?:configs|networks|nodes|secrets|services|tasks|volumes)/(.+))$`)
})

// unmatched answers a request without a route. `docker inspect` tries the name of an image on other kinds of objects,
// and goes on only after 404.
func (c *call) unmatched() error {
	switch m := inspection().FindStringSubmatch(c.req.URL.Path); {
	case m == nil || c.req.Method != http.MethodGet:
		return c.refuseRoute()
	case m[1] != "":
		return noContainer(m[1])
	default:
		return fail(http.StatusNotFound, "%s not found", m[2])
	}
}

// refuseRoute answers with the reason why there is no such route.
func (c *call) refuseRoute() error {
	const elsewhere = "use Docker for that, and then `docker pull` or `docker load` here"
	const useBuildx = "it builds no images itself: install Docker's buildx plugin, which builds in a container here"
	path := c.req.URL.Path
	for _, r := range []struct{ begins, ends, why string }{
		{"/containers/", "/export", "use `docker exec` and tar"},
		{"/containers/", "/changes", "it does not compare a container with its image"},
		{"/containers/", "/attach/ws", "attach without a WebSocket"},
		{"/containers/", "/checkpoints", "it has no checkpoints"},
		{"/images/search", "", "ask the registry itself"},
		{"/images/create", "", "it imports no file system: " + elsewhere},
		{"/images/", "/push", "it pushes no images: use Docker for that"},
		{"/build", "", useBuildx},
		{"/session", "", useBuildx},
		{"/grpc", "", useBuildx},
		{"/commit", "", "it builds no images: " + elsewhere},
		{"/volumes/", "", "it has no cluster volumes, and the options of others are fixed"},
		{"/plugins", "", "it has no plugins: the volume driver local mounts NFS and CIFS, and networks may use CNI"},
		{"", "", "see `swarmnet --help`"},
	} {
		if strings.HasPrefix(path, r.begins) && strings.HasSuffix(path, r.ends) {
			return lacking("swarmnet does not serve %s %s of Docker's API: %s", c.req.Method, path, r.why)
		}
	}
	return nil
}
