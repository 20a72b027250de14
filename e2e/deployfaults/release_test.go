package deployfaults

import (
	"fmt"
	"math/rand/v2"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
)

// The stack is called s.
const jobName = "s_migrate"

// release is a stack file, with the workloads that it asks for.
type release struct {
	tag, text, secret string
	services          map[string]wanted
}

type wanted struct {
	content
	replicas int
	// stopsFirst is false for the order start-first, and for a service that the release prunes.
	stopsFirst bool
}

// drawRelease returns a file with a new image. The database is the same in all releases.
func (c *cluster) drawRelease(draw *rand.Rand, tag string) *release {
	r := &release{tag: tag, secret: "first", services: map[string]wanted{}}
	app := content{image: c.registry.push(tag), secret: r.secret, config: "first", hasPlatform: true}
	if draw.IntN(2) == 0 {
		r.secret, app.secret = tag, tag
	}
	if draw.IntN(2) == 0 {
		app.config = tag
	}
	r.text = fmt.Sprintf("secrets: {key: {environment: KEY}}\nconfigs: {page: {content: %s}}\nservices:\n", app.config)
	add := func(key, tag string, w wanted, settings string) {
		r.services["s_"+key] = w
		r.text += fmt.Sprintf("  %s: {image: '%s/app:%s', %s}\n", key, c.registry.host, tag, settings)
	}
	add("db", "db", wanted{content{image: c.registry.push("db"), hasPlatform: true}, 1, true}, "init: true")
	settings := "secrets: [key], configs: [page], "
	if draw.IntN(2) == 0 {
		add("migrate", tag, wanted{app, 1, true}, settings+"depends_on: [db], "+
			"deploy: {mode: replicated-job, restart_policy: {condition: none}}")
		settings += "depends_on: {migrate: {condition: service_completed_successfully}}, "
	}
	for i := range 1 + draw.IntN(5) {
		replicas := 1 + draw.IntN(3)
		order := []string{"stop-first", "start-first"}[draw.IntN(2)]
		action := []string{"pause", "rollback"}[draw.IntN(2)]
		web := wanted{app, replicas, order == "stop-first"}
		add(fmt.Sprint("web", i), tag, web, settings+fmt.Sprintf("deploy: {replicas: %d, "+
			"restart_policy: {delay: 100ms}, update_config: {order: %s, failure_action: %s, monitor: 50ms}, "+
			"rollback_config: {monitor: 50ms}}", replicas, order, action))
	}
	return r
}

func (r *release) read(dir string) (compose.Stack, error) {
	files := composetest.New(dir, r.text)
	files.Env["KEY"] = r.secret
	_, s, err := files.Read()
	return s, err
}
