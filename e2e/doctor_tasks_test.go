package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// examinedService is a service, and a pattern for its finding. Without one, it must have none.
type examinedService struct{ name, flags, script, says string }

func bindOf(source, target string) string {
	return " --mount type=bind,source=/run/t/" + source + ",target=" + target
}

var (
	servicesWithNotes = []examinedService{
		{"db", "--hostname db --user 1000 --secret key --limit-memory 32m --limit-pids 50" + bindOf("site", "/app") +
			bindOf("same", "/same.conf") + " --mount type=volume,source=db,target=/data",
			"dd if=/dev/zero of=/data/cache bs=1M count=40 conv=fsync; while sleep 1; do echo ok error=nil; done", ""},
		{"drops", "--secret source=key,mode=0400" + bindOf("empty", "/out"), `exec su app -c "exec sleep 1d"`, ""},
		{"logs", "", `while sleep 1; do printf "$(date) ERROR sesame\t\033[2J\n"; done`,
			`keeps logging an error: ".*ERROR sesame\\t\\x1b\[2J"`},
		{"hosts", "--host db:127.0.0.5", "", "entry db:127.0.0.5 .*\n.*--host-rm db:127.0.0.5"},
		{"hostname", "--hostname db", "", "hostname hides the service db"},
		{"resolver", bindOf("resolv", "/etc/resolv.conf"), "", "resolv.conf names 127.0.0.9"},
		{"covered", "--secret key --mount type=tmpfs,target=/var/run", "", "/run/secrets/key is missing, or covered"},
		{"replaced", bindOf("old", "/a.conf"), "", "/a.conf was replaced"},
		{"deleted", bindOf("gone", "/a.conf"), "", "/a.conf was deleted"},
		{"directory", bindOf("empty", "/a.conf"), "", "its name suggests a file"},
		{"hiding", bindOf("empty", "/app"), "", "/app is empty, and hides"},
		{"volume", "--user 1000 --mount type=volume,source=v,target=/new", "", "1000 cannot write to /new"},
		{"worker", bindOf("site", "/site"), `su app -c "touch /site/x; sleep 1d"`, "1000 cannot write to /site"},
		{"secret", "--user 1000 --secret source=key,mode=0400", "", "1000 cannot read /run/secrets/key"},
		{"shm", "--shm-size 1m", "cat /dev/zero >/dev/shm/x", "/dev/shm is at least 90 % full\n.*--shm-size"},
		{"tmpfs", "--mount type=tmpfs,target=/t,tmpfs-size=1m", "head -c 990000 /dev/zero >/t/x", "/t is at least 90"},
		{"memory", "--limit-memory 50m", "head -c 47500000 /dev/zero >/dev/shm/x", "90 % of its memory"},
		{"pids", "--limit-pids 30", "for i in $(seq 27); do sleep 1d & done", "90 % of its 30 processes"},
		{"files", "--ulimit nofile=100", `for i in $(seq 3 93); do eval "exec $i</dev/null"; done`, "100 open files"},
	}
	servicesThatFail = []examinedService{
		{"crlf", "--entrypoint /app/crlf", "", "Windows line endings.*\n.*build the image again"},
		{"bash", "--init --entrypoint /app/bash", "", `interpreter "/bin/none" of the script "/app/bash" is missing`},
		{"exits", bindOf("empty", "/app"), "exit 3", "exit status 3; note that its bind mount at /app is empty"},
		{"hidden", "--entrypoint /app/bash" + bindOf("empty", "/app"), "", "not found.*/app is empty"},
	}
)

func TestContainersDoctorComparesTasks(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	c := hosts(t, 1)
	c.startContainerd("n1")
	c.must("n1", "cluster", "init")
	image := page{c}.load("app:1", map[string]any{"StopSignal": "SIGKILL"}, append([]labimage.File{
		{Name: "app/", Mode: 0o755}, {Name: "run/", Mode: 0o755}, {Name: "var/", Mode: 0o755},
		{Name: "var/run", Link: "/run"},
		{Name: "etc/passwd", Mode: 0o644, Data: []byte("root:x:0:0::/:/bin/sh\napp:x:1000:1000::/:/bin/sh\n")},
		{Name: "app/crlf", Mode: 0o755, Data: []byte("#!/bin/sh\r\n")},
		{Name: "app/bash", Mode: 0o755, Data: []byte("#!/bin/none\n")},
	}, seeded...)...)
	create := func(all []examinedService) {
		for _, s := range all {
			c.sh("n1", "swarmnet service create -d --network net --name "+s.name+" "+s.flags+image+
				"-- sh -c '"+s.script+"\nexec sleep 1d'")
		}
	}
	await := func(verdict string, all []examinedService) (table string) {
		for _, s := range all {
			row := verdict + " +service " + s.name + " .*" + s.says
			if onlyQuotesLog := strings.Contains(s.says, "keeps logging"); onlyQuotesLog {
				c.awaitOutput("n1", "swarmnet doctor -q "+s.name, row)
				c.lacks("n1", "swarmnet doctor -q", "service "+s.name+" ")
			} else if s.says != "" && !regexp.MustCompile(row).MatchString(table) {
				c.awaitOutput("n1", "swarmnet doctor -q | tee /run/t/table", row)
				table = c.sh("n1", "cat /run/t/table")
			}
		}
		t.Log(table)
		return table
	}
	c.sh("n1", `umask 022; mkdir -p /run/t/empty /run/t/site; cd /run/t; echo 1 | tee old gone same site/index
		echo nameserver 127.0.0.9 >resolv; swarmnet secret create key old; swarmnet network create -d overlay net`)
	create(servicesWithNotes)
	c.awaitOutput("n1", "swarmnet service ls | grep -vc 1/1", "^1$")
	c.sh("n1", "cd /run/t; sed -i s/1/2/ old; sed -i s/1/1/ same; rm gone")
	if regexp.MustCompile(`(note|wrong) +service (db|drops) `).MatchString(await("note", servicesWithNotes)) {
		t.Error("a healthy service has a finding")
	}
	c.must("n1", "doctor") // notes leave the exit status at 0

	cert := t.TempDir() + "/reader"
	c.must("n1", "cluster", "admin-cert", "--role", "read-only", "-o", cert)
	got := c.must(lab.Outside, "--host", "192.0.2.1:4747", "--cert-path", cert, "doctor", "logs")
	if !strings.Contains(got, "keeps logging an error") || strings.Contains(got, "sesame") {
		t.Errorf("the role read-only gets %s", got)
	}

	create(servicesThatFail)
	c.sh("n1", `printf '#!/bin/sh\r\n' >/run/t/crlf; chmod +x /run/t/crlf
		swarmnet service create -d --name host -- /run/t/crlf`)
	await("wrong", append([]examinedService{{name: "host", says: "CRLF.*\n.*on each node"}}, servicesThatFail...))
}

func TestE2EDoctorAdvisesToKeepUnhealthyMembers(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	const advice = "swarmnet service update --on-unhealthy report db"
	c.sh("n1", `touch /run/quorum; swarmnet service create --name db --replicas 3 --hostname 'db-{{.Task.Slot}}' \
		--health-cmd 'test -e /run/quorum' --health-interval 200ms --health-retries 1 --health-timeout 1m \
		--restart-delay 1s --update-monitor 1ms -- sleep 1d`)
	c.sh("n1", "swarmnet doctor db >/run/found; absent on-unhealthy /run/found; rm /run/quorum")
	c.awaitOutput("n1", "swarmnet doctor db", "has stopped several members.*\n.*"+advice)
	c.sh("n1", "touch /run/quorum; "+advice+" -d")
	c.awaitOutput("n1", "swarmnet doctor db", "(?s)3 of 3 tasks run.* 0 notes")
}
