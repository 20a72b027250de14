package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func oneManager(t *testing.T) cluster {
	t.Helper()
	return cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
}

func TestE2ECommandsActOnWhatIsNamed(t *testing.T) {
	t.Parallel()
	c := oneManager(t)
	c.sh("n1", "swarmnet service create --name db-test -p 8080:80 -p 8081:80 -- swarmnet whoami")
	c.box("db.copy")
	for _, command := range []string{"kill db", "exec db true", "logs db", "inspect db", "stats --no-stream db"} {
		c.bash("n1", "swarmnet "+command+" 2>&1 || echo refused", "refused")
	}
	c.bash("n1", `swarmnet exec db-test true; swarmnet logs db-test.1
		swarmnet service update -d --publish-rm 8081:80 db-test
		swarmnet service inspect -f '[{{range .Spec.Ports}}{{.Published}}{{end}}]' db-test`, "[8080]")

	// The ids of networks begin with any two characters, now and then with a name.
	c.bash("n1", `for i in $(seq 100); do
			id=$(swarmnet network create -d overlay net$i)
			[[ $id == [0-9]* ]] || break
		done
		swarmnet network rm ${id:0:2} 2>&1 || echo refused
		swarmnet network rm ${id:0:4}`, "refused")
}

func TestE2EInspectShowsWhatDockersAPIShows(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "curl")
	c := oneManager(t)
	c.box("box", "-e", "A=1", "-p", "8000:80", "--tmpfs", "/tmp")
	c.sh("n1", `swarmnet network create -d overlay app
		echo x | swarmnet secret create key -
		swarmnet service create --name web --network app --secret key -- sleep 1d`)
	const api = "curl -sSf --noproxy '*' --unix-socket /run/swarmnet/docker.sock "
	task := c.sh("n1", "swarmnet service ps -q web")
	for _, object := range []struct{ kind, ref, fields string }{
		{"container", "box", "Id Image Path Args Config HostConfig Mounts NetworkSettings"},
		{"service", "web", "Version Endpoint"},
		{"task", task, "ServiceID DesiredState NetworksAttachments"},
		{"network", "app", "Id IPAM Options Labels"},
		{"secret", "key", "Version Spec"},
	} {
		path := "/" + object.kind + "s/" + object.ref
		if object.kind == "container" {
			path += "/json"
		}
		want := decode[map[string]any](t, c.sh("n1", api+"http://d"+path))
		got := decode[[]map[string]any](t, c.must("n1", "inspect", "--type", object.kind, object.ref))[0]
		ofAPI, ofCLI := facts{}, facts{}
		for field := range strings.FieldsSeq(object.fields) {
			ofAPI.addJSON(field, want[field])
			ofCLI.addJSON(field, got[field])
		}
		for _, d := range differencesOf(ofAPI, ofCLI) {
			t.Errorf("%s: %s", object.kind, d)
		}
	}
}

// The stranger's network comes first by its name, and the search domain has every name that is tried.
func TestE2EANameLeadsToNoStranger(t *testing.T) {
	t.Parallel()
	c := oneManager(t)
	const outside = "198.51.100.7"
	c.nameserver(lab.Outside, "tasks.db.corp.example="+outside, "cache.corp.example="+outside,
		"db.corp.example=2001:db8::7")
	c.sh("n1", `swarmnet network create -d overlay --attachable proxy
		swarmnet network create -d overlay --attachable shop
		swarmnet network create local
		for stack in blog:proxy shop:shop; do
			echo "{services: {db: {image: localhost/x, deploy: {replicas: 0}}},
				networks: {default: {name: ${stack#*:}, external: true}}}" | tr -d '\t' |
				swarmnet stack deploy -d --resolve-image never -c - ${stack%:*}
		done`)
	flags := " --dns " + lab.Addr(lab.Outside).String() + " --dns-search corp.example --network proxy "
	c.sh("n1", "swarmnet service create --name shop_app --container-label com.docker.stack.namespace=shop"+flags+
		"--network shop -- sleep 1d")
	own := c.sh("n1", "swarmnet service inspect -f '{{range .VIPs}}{{.Addr}}{{end}}' shop_db")
	c.bash("n1", "swarmnet exec shop_app getent ahostsv4 db", own+" ")

	// The project's db and cache are stopped.
	const project = " --label com.docker.compose.project=wiki "
	c.sh("n1", "swarmnet run --name wiki-db --network local,alias=db"+project+"-- true\n"+
		"swarmnet run --name cache --network local"+project+"-- true\n"+
		"swarmnet run -d --name wiki"+project+flags+"--network local -- sleep 1d")
	for _, lookup := range []string{
		"shop_app getent ahosts tasks.db", "shop_app swarmnet probe lookup tasks.db", "shop_app getent hosts db",
		"wiki getent ahosts cache", "wiki swarmnet probe lookup cache",
	} {
		c.bash("n1", "swarmnet exec "+lookup+" >/run/found || true; absent '"+outside+"\\|2001:db8' /run/found")
	}
	c.bash("n1", "swarmnet exec wiki getent ahosts db || echo status $?", "status 2")
	c.bash("n1", "swarmnet exec shop_app getent ahostsv4 tasks.db.corp.example", outside)
}

// Every reader of the dashboard sees the errors of tasks, findings and events.
func TestE2EErrorsHaveNoSecrets(t *testing.T) {
	t.Parallel()
	c := oneManager(t)
	const create = "swarmnet service create -d --restart-condition none --name "
	c.sh("n1", create+`typo -- 'mysql -phush'
		`+create+`sick --health-http '80/health?token=hush' --health-interval 100ms --health-retries 1 -- \
			swarmnet probe nameserver --listen :80`)
	c.awaitOutput("n1", "swarmnet doctor typo || true", "mysql")
	c.awaitOutput("n1", "swarmnet doctor sick || true", "--health-http 80/health.* fails")
	c.lacks("n1", `swarmnet doctor || true
		swarmnet service ps --format '{{.Error}}' --no-trunc typo sick
		swarmnet events --since 1h --until 0s --filter type=task`, "hush")
}
