package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

// nginxStart prepares for a while before it listens, like many entrypoints.
const nginxStart = `sleep 2
echo 'pid /tmp/pid; events {} http { access_log off; client_body_temp_path /tmp; proxy_temp_path /tmp;
	fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp;
	server { listen 80; location / { '"$ANSWER"'; } } }' >/tmp/conf
exec /usr/sbin/nginx -e stderr -c /tmp/conf -g 'daemon off;'
`

// TestContainersRealImages runs Debian's nginx, Redis and PostgreSQL with the settings of their usual images.
func TestContainersRealImages(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	needContainers(t, "/usr/sbin/nginx", "redis-server", "redis-cli", "psql", "flock", "ldd")
	t.Parallel()
	p := page{managerWithWorkers(t, 0)}
	p.withImage(programImageWith(t, map[string]any{"ExposedPorts": setOf("80/tcp"), "StopSignal": "SIGQUIT"},
		"localhost/nginx:1", nginxStart, "/usr/sbin/nginx"), "n1")
	p.types("n1", "network create -d overlay app")
	const create = "service create --network app --dns 127.0.0.9 --update-monitor 100ms --name "

	t.Run("nginx behind a proxy", func(t *testing.T) {
		p := page{cluster{p.Lab, t}}
		p.types("n1", create+"back --replicas 2 --image localhost/nginx:1 -e 'ANSWER=return 200 ok'")
		p.types("n1", create+"proxy -p 8080:80 --image localhost/nginx:1 -e 'ANSWER=proxy_pass http://back'")
		dir := t.TempDir()
		update := p.logged("swarmnet service update --force --update-order start-first back; touch " + dir + "/done")
		const ask = "busybox wget -qO- http://192.0.2.1:8080 2>&1 || true"
		out := p.bash("n1", "until [ -e "+dir+"/done ]; do "+ask+"; done")
		if rest := strings.TrimSpace(strings.ReplaceAll(out, "ok", "")); rest != "" || out == "" {
			t.Errorf("%d requests were answered, and these have failed: %s", strings.Count(out, "ok"), rest)
		}
		p.awaitOutput("n1", update, "2 of 2 tasks running")
	})

	t.Run("Redis on a read-only root", func(t *testing.T) {
		p := page{cluster{p.Lab, t}}
		p.withImage(programImageWith(t, map[string]any{"Volumes": setOf("/data"), "ExposedPorts": setOf("6379/tcp")},
			"localhost/redis:1", "exec redis-server --dir /data --appendonly yes",
			"/usr/bin/redis-server", "/usr/bin/redis-cli"), "n1")
		p.types("n1", create+"redis --read-only --image localhost/redis:1")
		p.gives("exec $(swarmnet ps -q -f name=redis) redis-cli save", "OK")
		p.types("n1", "service rm redis")
		p.awaitNoFilesOfTasks()
	})

	t.Run("PostgreSQL on an empty volume", func(t *testing.T) {
		p := page{cluster{p.Lab, t}}
		servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
		if len(servers) == 0 {
			needContainers(t, "/usr/lib/postgresql/VERSION/bin/postgres")
		}
		dir := filepath.Dir(filepath.Dir(servers[0]))
		check := map[string]any{"Test": []string{"CMD", dir + "/bin/pg_isready", "-h", "127.0.0.1"}}
		p.withImage(programImageWith(t, map[string]any{"Healthcheck": check}, "localhost/postgres:1", postgresStart,
			dir+"/bin/postgres", dir+"/bin/initdb", dir+"/bin/pg_isready", dir+"/bin/psql", dir+"/lib/plpgsql.so",
			dir+"/lib/dict_snowball.so", "/usr/share/postgresql/"+filepath.Base(dir)), "n1")
		p.types("n1", "volume create pg")
		p.types("n1", create+"pg -v pg:/data --shm-size 128m --image localhost/postgres:1")
		p.gives("exec $(swarmnet ps -q -f name=^pg) "+dir+"/bin/psql -h /tmp -At postgres -c 'select 42'", "42")
	})
}
