package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

// standIns replace the public images that the guides name, because no test reaches a registry. Each has Debian's build
// of the program, with those paths and settings of the public image that the guides rely on.
var standIns = map[string]func(*testing.T) labimage.Image{
	"alpine:3":     busyboxStandIn,
	"busybox":      busyboxStandIn,
	"nginx:alpine": nginxStandIn,
	"postgres:17":  postgresStandIn,
}

func standInArchive(t *testing.T, name string, build func(*testing.T) labimage.Image) string {
	if !strings.Contains(name, ":") {
		name += ":latest"
	}
	return imageArchive(t, "docker.io/library/"+name, build(t))
}

func busyboxStandIn(t *testing.T) labimage.Image {
	return labimage.New(map[string]any{"Env": []string{"PATH=/bin"}, "Cmd": []string{"sh"}}, busyboxLayer(t))
}

const (
	nginxProgram = "/usr/sbin/nginx"
	nginxConfig  = `user web; pid /tmp/pid; events {}
http {
	access_log /dev/stdout;
	client_body_temp_path /tmp/body; proxy_temp_path /tmp/proxy;
	fastcgi_temp_path /tmp/fastcgi; uwsgi_temp_path /tmp/uwsgi; scgi_temp_path /tmp/scgi;
	include /etc/nginx/conf.d/*.conf;
}`
	nginxSite = "server { listen 80; root /usr/share/nginx/html; }"
)

func nginxStandIn(t *testing.T) labimage.Image {
	files := append(imagetest.HostFiles(t, nginxProgram),
		labimage.File{Name: "etc/nginx/nginx.conf", Mode: 0o644, Data: []byte(nginxConfig)},
		labimage.File{Name: "etc/nginx/conf.d/default.conf", Mode: 0o644, Data: []byte(nginxSite)},
		labimage.File{Name: "usr/share/nginx/html/index.html", Mode: 0o644, Data: []byte("a stand-in for nginx\n")})
	config := map[string]any{
		"Env": []string{"PATH=/bin:/usr/sbin"}, "Cmd": []string{"nginx", "-g", "daemon off;"},
		"ExposedPorts": setOf("80/tcp"), "StopSignal": "SIGQUIT",
	}
	return labimage.New(config, busyboxLayer(t), files)
}

const caddyProgram = "/usr/bin/caddy"

// caddyStandIn trusts the given certificates in place of the public authorities.
func caddyStandIn(t *testing.T, trusted []byte) labimage.Image {
	files := append(imagetest.HostFiles(t, caddyProgram),
		labimage.File{Name: "etc/ssl/certs/ca-certificates.crt", Mode: 0o644, Data: trusted})
	config := map[string]any{
		"Env":          []string{"PATH=/bin:/usr/bin", "XDG_CONFIG_HOME=/config", "XDG_DATA_HOME=/data"},
		"Cmd":          []string{"caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"},
		"ExposedPorts": setOf("80/tcp", "443/tcp", "443/udp", "2019/tcp"),
	}
	return labimage.New(config, busyboxLayer(t), files)
}

// postgresEntrypoint trusts local clients, and asks all others for the password.
const postgresEntrypoint = `if [ ! -e $PGDATA/PG_VERSION ]; then
	initdb --no-sync --no-locale --auth trust --username postgres --pwfile "$POSTGRES_PASSWORD_FILE" || exit
	echo "host all all all scram-sha-256" >>$PGDATA/pg_hba.conf
fi
exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c shared_buffers=16MB -c jit=off`

func postgresStandIn(t *testing.T) labimage.Image {
	const data = "/var/lib/postgresql/data"
	dir, paths := postgresServerFiles(t)
	for _, client := range []string{"pg_dump", "pg_isready", "psql"} {
		paths = append(paths, filepath.Join(dir, "bin", client))
	}
	files := append(imagetest.HostFiles(t, paths...), labimage.File{Name: data[1:] + "/", Mode: 0o700, Owner: 1000})
	config := map[string]any{
		"Env": []string{"PATH=/bin:" + dir + "/bin", "PGDATA=" + data, "PGHOST=/tmp"},
		"Cmd": []string{"sh", "-c", postgresEntrypoint}, "User": "web",
		"ExposedPorts": setOf("5432/tcp"), "StopSignal": "SIGINT", "Volumes": setOf(data),
	}
	return labimage.New(config, busyboxLayer(t), files)
}

// patroniStandIn has the programs, the user and the directories of examples/patroni/Dockerfile.
func patroniStandIn(t *testing.T) labimage.Image {
	programs := strings.Fields("/usr/bin/curl /usr/bin/etcd /usr/sbin/haproxy /usr/bin/patroni /usr/bin/patronictl")
	needContainers(t, programs...)
	dir, paths := postgresServerFiles(t)
	paths = append(paths, dir+"/bin", dir+"/lib/libpqwalreceiver.so",
		"/usr/lib/locale/C.utf8", "/usr/share/zoneinfo/UTC")
	python := imagetest.Python(t, "psycopg2/*.so", "psycopg2", "patroni*", "cdiff*", "click", "dateutil", "dns", "etcd",
		"pkg_resources", "prettytable*", "psutil", "six.py", "urllib3", "wcwidth", "yaml")
	user := []labimage.File{
		{Name: "etc/passwd", Mode: 0o644, Data: []byte("postgres:x:1000:1000::/tmp:/bin/sh\n")},
		{Name: "data/", Mode: 0o700, Owner: 1000},
		{Name: "var/run/postgresql/", Mode: 0o755, Owner: 1000},
	}
	config := map[string]any{"Env": []string{"PATH=" + dir + "/bin:/bin:/usr/bin:/usr/sbin"}, "User": "postgres"}
	return labimage.New(config, busyboxLayer(t), imagetest.HostFiles(t, append(paths, programs...)...), python, user)
}
