package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

// shopPrograms are those of the application in docs/guides/ci.md. Release v3 has a broken web service, and the job of
// the worker of v1 never ends.
var shopPrograms = map[string]string{
	"console": `PGPASSWORD=$(cat $DB_PASSWORD_FILE) exec psql -XqAt -v ON_ERROR_STOP=1 -h $DB_HOST -U postgres "$@"`,
	"migrate": `exec bin/console -c 'create table if not exists orders (n int)'`,
	"report":  `exec bin/console -c "select '$RELEASE reports', count(*) from orders"`,
	"worker":  `trap '[ $RELEASE = v1 ] || exit 0' TERM; while :; do sleep 1d & wait; done`,
	"web": `[ $RELEASE != v3 ] || { echo missing setting SMTP_HOST; exit 1; }
		bin/console -c 'select from orders' || exit
		echo $RELEASE >/tmp/index.html; trap 'exit 0' TERM; busybox httpd -f -p 8000 -h /tmp & wait`,
}

func shopRelease(t *testing.T, tag string) labimage.Image {
	dir, _ := postgresServerFiles(t)
	files := imagetest.HostFiles(t, filepath.Join(dir, "bin/psql"))
	for _, name := range slices.Sorted(maps.Keys(shopPrograms)) {
		script := []byte("#!/bin/sh\n" + shopPrograms[name] + "\n")
		files = append(files, labimage.File{Name: "app/bin/" + name, Mode: 0o755, Data: script})
	}
	config := map[string]any{
		"Env": []string{"PATH=/bin:" + dir + "/bin", "RELEASE=" + tag}, "WorkingDir": "/app",
		"ExposedPorts": setOf("8000/tcp"),
	}
	return labimage.New(config, busyboxLayer(t), files)
}

// setUpPipeline pushes four releases to a registry, whose password only the host outside the cluster has.
func (r *guideReader) setUpPipeline() {
	needContainers(r.t, "docker-registry", "openssl")
	registries := r.startRegistries()
	certificate := registries + "/ca.crt"
	for _, host := range append([]string{lab.Outside}, three...) {
		r.sh(host, fmt.Sprintf("install -D -t %s/certs.d/%s %s", r.DockerConfig(host), tlsRegistry, certificate))
	}
	r.logIn(lab.Outside, registryPassword)
	for _, tag := range []string{"v1", "v2", "v3", "v4"} {
		name := plainRegistry + "/shop:" + tag
		r.sh("n1", fmt.Sprintf("ctr images import --no-unpack %s; ctr images push --plain-http -u ann:%s %s",
			imageArchive(r.t, name, shopRelease(r.t, tag)), registryPassword, name))
	}
	r.env += fmt.Sprintf("[ ! -d ci ] || export SWARMNET_HOST=%s:4747 SWARMNET_CERT_PATH=ci\n", r.Addr("n1"))
	r.env += fmt.Sprintf("export DOCKER_CONFIG=%s IMAGE=%s/shop DB_PASSWORD=choose-one\n",
		r.DockerConfig(lab.Outside), tlsRegistry)
	// These tasks keep the database from n3, which will lose its power.
	r.sh("n1", "swarmnet service create --name other --replicas 2 --constraint node.hostname==n3 -- sleep 1d")
	const deploy = "swarmnet stack deploy --with-registry-auth --prune -c stack.yml shop"
	r.events = map[string]func(){
		"swarmnet node ls": func() {
			r.checkRunsAndPreview()
			r.loseManager("n3")
		},
		"TAG=v4 swarmnet stack deploy --with": func() {
			r.inPipeline("TAG=v1 " + deploy + " & TAG=v4 " + deploy + " & wait")
		},
		"--resolve-image changed": func() {
			r.inPipeline("TAG=v3 "+deploy+" 2>&1 || echo has failed", "shop_web was rolled back")
			r.sh(lab.Outside, "kill $(cat "+registries+"/*.pid)")
			r.inPipeline("TAG=v4 "+deploy+" 2>&1 || echo has failed", "--resolve-image changed")
		},
	}
}

func (r *guideReader) inPipeline(script string, pieces ...string) {
	r.sh(lab.Outside, "cd "+r.home+"\n"+r.env+script, pieces...)
}

// checkRunsAndPreview checks what the guide's sections on previews and runs have left.
func (r *guideReader) checkRunsAndPreview() {
	r.sh("n1", "$(sed -n s/^ExecStart=//p "+r.home+"/shop-report.service)", "v1 reports|0")
	r.lacks("n1", "swarmnet volume ls --cluster", "pr42")
	// No node has had this release, so the run must pull it with the login of its service.
	r.inPipeline(`swarmnet service create --name shop_idle --network shop_default --replicas 0 --with-registry-auth $IMAGE:v4
		swarmnet service run shop_idle env`, "RELEASE=v4")
}

// loseManager makes all nodes managers, and cuts the power of one. The pipeline lists that one first.
func (r *guideReader) loseManager(node string) {
	r.must("n1", "node", "promote", "n2", "n3")
	r.succeeds(r.WaitFormed(r.t.Context(), len(three), len(three), labtest.Patience(time.Minute)))
	r.suffer(node, powerCut)
	r.env += fmt.Sprintf("export SWARMNET_HOST=%s:4747,%s:4747,%s:4747\n", r.Addr(node), r.Addr("n1"), r.Addr("n2"))
}
