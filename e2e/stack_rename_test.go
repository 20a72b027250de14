package e2e

import "testing"

// renamedStack has a service that needs a second to stop, and notes each start and each second writer.
const renamedStack = `services:
  NAME:
    image: localhost/plain:1
    dns: 127.0.0.9
    volumes: [data:/d]
    command: [sh, -c, 'busybox mkdir /d/lock || echo two >>/d/log;
      trap "sleep 1; busybox rmdir /d/lock; exit" TERM; echo NAME >>/d/log; sleep 1d & wait']
volumes: {data: {}}`

func TestContainersRenamedServiceIsTheOnlyWriter(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{managerWithWorkers(t, 0)}
	p.startContainerd("n1")
	p.awaitContainerd("n1")
	p.load("plain:1", map[string]any{})
	p.sh("n1", "for s in a b c; do sed s/NAME/$s/ >/run/$s.yml <<'END'\n"+renamedStack+"\nEND\ndone")
	const deploy = "stack deploy -d s -c "
	log := "xargs <" + p.Dir() + "/n1/data/volumes/s_data/log"

	p.types("n1", deploy+"/run/a.yml")
	p.awaitOutput("n1", log, "^a$")
	for _, flag := range []string{"", "--dry-run"} {
		p.fails(1, deploy+"/run/b.yml "+flag, "volume s_data", "--prune", "`swarmnet service rm s_a`")
	}
	p.types("n1", "service rm s_a && swarmnet "+deploy+"/run/b.yml")
	p.awaitOutput("n1", log, "^a b$")
	p.types("n1", deploy+"/run/c.yml --prune")
	p.awaitOutput("n1", log, "^a b c$")
	p.gives(deploy+"/run/c.yml", "stack s is unchanged")
}
