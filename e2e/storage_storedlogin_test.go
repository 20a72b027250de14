package e2e

import (
	"fmt"
	"net/http"
	"runtime"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

// CI deploys with its login, and an operator follows without one. A manager needs no containerd for lookups.
func TestE2ELookupsOfAManager(t *testing.T) {
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	r := p.serveRegistry("n1")
	r.Set(registrytest.Faults{Password: registryPassword})
	r.PushStub("1", "/data", runtime.GOARCH)
	r.PushStub("2", "/data", runtime.GOARCH)
	const image = localRegistry + "/app:1"
	p.sh("n1", fmt.Sprintf(`mkdir /run/ci; echo '{"auths": {%q: {"username": "ann", "password": %q}}}' >/run/ci/config.json
		echo '{services: {app: {image: "%s", deploy: {replicas: 0}}}}' >/run/stack.yml
		DOCKER_CONFIG=/run/ci swarmnet stack deploy -d --with-registry-auth -c /run/stack.yml s`,
		localRegistry, registryPassword, image))

	t.Log("a tag that a service has is looked up with the service's login")
	const dryRun = "stack deploy --dry-run -c /run/stack.yml s"
	p.types("n1", dryRun, "nothing would change")
	moved := r.PushStub("1", "/data", "s390x")
	p.types("n1", dryRun, moved)
	p.sh("n1", p.laptop("operator")+"swarmnet "+dryRun, moved)
	const docker = "curl -sS --noproxy '*' --unix-socket /run/swarmnet/docker.sock http://localhost"
	p.sh("n1", docker+"/distribution/"+image+"/json", moved, "s390x")
	p.fails(1, "service update -d s_app --image "+localRegistry+"/app:2", "denies access")

	t.Log("no service is stored without the platforms of its image")
	r.Set(registrytest.Faults{Status: http.StatusTooManyRequests, RetryAfter: "3600", Method: http.MethodGet})
	p.fails(1, "service update -d s_app --image "+image, "429")
	p.fails(1, "service create -d --image "+image, "429")
	p.sh("n1", docker+`/services/create -H 'Content-Type: application/json' \
		-d '{"Name": "d_app", "Labels": {"com.docker.stack.namespace": "d", "com.docker.stack.image": "`+image+`"},
		"TaskTemplate": {"ContainerSpec": {"Image": "`+image+"@"+moved+`"}}}'`, "429")
	r.Set(registrytest.Faults{Password: registryPassword})
	p.types("n1", "service update -d s_app --image "+image)
	p.types("n1", "service inspect s_app", moved, "linux/s390x")
}
