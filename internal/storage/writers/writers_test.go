package writers

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

var scripts = map[string]string{
	"/bin/docker-entrypoint.sh": `setup() {
			PGUSER=admin \
				pg_ctl -D "$PGDATA" -w start
		}
		if [ "${1#-}" != "$1" ]; then exec postgres "$@"; fi
		exec "$@"`,
	"/start":   "# it's ours\nexport PGDATA=${BASE:-/data}/pg\n[ -e $PGDATA ] || initdb\nexec postgres 2>>/log",
	"/wrap":    `chown postgres /pg; exec gosu postgres "$@"`,
	"/backup":  "# postgres must run\necho 'saving; postgres stays up'\npg_dump \"$@\"",
	"/by-host": `postgres -D /data/$(hostname)`,
	"/loop":    "A=$A$A; /loop; /loop",
}

func TestOnlyServersHaveADataDirectory(t *testing.T) {
	for command, want := range map[string]string{
		"docker-entrypoint.sh postgres":                         "/pg",
		"docker-entrypoint.sh -c fsync=on":                      "/pg",
		"docker-entrypoint.sh postgres -D /other/":              "/other",
		"tini -- postgres -D/etc/pg -c data_directory=/d":       "/d",
		"/entrypoint.sh /opt/bitnami/scripts/postgresql/run.sh": "/bitnami/postgresql/data",
		"bash -ec 'sleep 1 && docker-entrypoint.sh postgres'":   "/pg",
		"su postgres -c 'pg_ctl start --pgdata=db'":             "/db",
		"sh /start":      "/data/pg",
		"/wrap postgres": "/pg",

		"docker-entrypoint.sh psql -U postgres postgres": "",
		"docker-entrypoint.sh postgres --version":        "",
		"docker-entrypoint.sh bash":                      "",
		"sh -c 'pg_dump postgres | gzip'":                "",
		"su - postgres":                                  "",
		"pg_ctl status":                                  "",
		"/wrap pg_basebackup -D /pg":                     "",
		"/backup postgres":                               "",
		"/backup":                                        "",
		"/by-host":                                       "",
		"/loop":                                          "",
	} {
		p := Program{Args: commands(command)[0], Env: []string{"PATH=/bin", "PGDATA=/pg"}}
		p.Script = func(file string) string { return scripts[file] }
		if got := p.PostgresDir(); got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

func TestManagersKnowTheUsualImages(t *testing.T) {
	for image, want := range map[string]string{
		"postgres:17": defaultPostgresDir, "postgis/postgis": defaultPostgresDir,
		"bitnami/postgresql": "/bitnami/postgresql/data", "shop/postgres-backup": "",
	} {
		spec := model.TaskSpec{Container: &model.Container{Image: image}}
		if got := Presumed(spec).PostgresDir(); got != want {
			t.Errorf("%s: %q, want %q", image, got, want)
		}
	}
}

// writer takes SOURCE:TARGET and options.
func writer(name, text string) Writer {
	words := strings.Fields(text)
	source, target, _ := strings.Cut(words[0], ":")
	m := model.Mount{Type: model.MountVolume, Source: source, Target: target}
	if source[0] == '/' {
		m.Type = model.MountBind
	}
	t := model.Task{Service: model.ServiceID(name), ServiceName: name, Slot: 1}
	dir := ""
	for _, word := range words[1:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "ro":
			m.ReadOnly = true
		case "sub":
			m.Subpath = value
		case "pg":
			dir = value
		case "label":
			t.Spec.Labels = map[string]string{Label: value}
		case "nfs":
			device, options, _ := strings.Cut(value, ",")
			m.Volume = &model.VolumeOptions{Type: "nfs", Device: device, Options: options}
		}
	}
	t.Spec.Mounts = []model.Mount{m}
	return Writer{t, Of(t.Spec, dir)}
}

func TestWhichSecondWritersWait(t *testing.T) {
	for _, c := range []struct {
		first, next string
		waits       bool
	}{
		{"v:/d", "v:/d", false},
		{"v:/d label", "v:/e", true},
		{"v:/d", "v:/e label=true", true},
		{"v:/d label", "v:/d label=false", true},
		{"v:/d label", "v:/d ro", false},
		{"v:/d label", "w:/d", false},
		{"v:/d label sub=a", "v:/d sub=ab", false},
		{"v:/d label nfs=:/x,addr=one", "w:/d nfs=one:/x/y", true},
		{"v:/d label nfs=one:/x", "v:/d nfs=two:/x", false},
		{"v:/d pg=/d/a", "v:/e sub=a pg=/e", true},
		{"/srv:/d pg=/d/a", "/srv/a:/e pg=/e", true},
		{"v:/d pg=/d/a", "v:/d pg=/d/b", false},
		{"v:/d pg=/d", "v:/d", false},
		{"v:/d pg=/d", "v:/d pg=/d label=false", false},
		{"v:/backup pg=/d", "v:/backup pg=/d", false},
	} {
		conflict := Check(writer("b", c.next), []Writer{writer("a", c.first)})
		if (conflict != nil) != c.waits {
			t.Errorf("%q beside %q: waits should be %t", c.next, c.first, c.waits)
		}
	}
}

func TestAnotherWriterIsNamedBeforeTheOwnSlot(t *testing.T) {
	own := writer("b", "v:/d label")
	err := Check(own, []Writer{own, writer("a", "v:/d"), own}).Err()
	if got := (model.Cause{}).OrFrom(err.Error()); got != model.CauseSecondWriter.Of("a.1") {
		t.Errorf("%v has the cause %v", err, got)
	}
}
