package e2e

import (
	"fmt"
	"os"
	"testing"
)

// windowsClient is a node whose scripts can run the client for Windows, as `win`, against the node's own manager.
type windowsClient struct {
	cluster
	prelude string
}

// withWine gives n1 a drive C:, on which scripts begin in C:\work. $profile is the user's home there.
func withWine(c cluster, programs string) windowsClient {
	c.t.Helper()
	w := windowsClient{c, fmt.Sprintf(`export WINEPREFIX=%s/wine WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml='
		export XDG_RUNTIME_DIR=/run USER=tester
		unset SWARMNET_HOST DISPLAY
		drive=$WINEPREFIX/drive_c profile=$WINEPREFIX/drive_c/users/tester
		mkdir -p $drive/work; cd $drive/work
		win() { wine %s/swarmnet.exe --host 127.0.0.1:4747 --cert-path "${certs:-C:\\admin}" "$@"; }
		`, c.Dir(), programs)}
	// The server and Wine's services stay until the lab ends, so they must not hold a script's output.
	w.run(`wineserver -p </dev/null >/dev/null 2>&1; wineboot -i </dev/null >/dev/null 2>&1
		cp ` + programs + `/bcryptprimitives.dll $drive/windows/system32/`)
	c.must("n1", "cluster", "admin-cert", "-o", c.Dir()+"/wine/drive_c/admin")
	return w
}

func (w windowsClient) run(text string, pieces ...string) {
	w.t.Helper()
	w.sh("n1", w.prelude+text, pieces...)
}

func TestContainersFromWindows(t *testing.T) {
	slowContainers(t)
	programs := os.Getenv("SWARMNET_WINDOWS")
	if programs == "" {
		t.Skip("SWARMNET_WINDOWS is not set: make e2e SUITE=windows builds the client")
	}
	needContainers(t, "wine")
	p := upWithWhoami(t)
	p.types("n1", "service create --name shop"+quietWhoami)
	wine := withWine(p.cluster, programs)
	part := func(name string, test func(windowsClient)) {
		t.Run(name, func(t *testing.T) { test(windowsClient{cluster{p.Lab, t}, wine.prelude}) })
	}

	part("lists nodes", func(w windowsClient) {
		w.run(`win node ls; win version --format '{{json .Client}}'`, "Leader", "windows")
	})
	part("copies in", func(w windowsClient) {
		w.run(`mkdir -p site/css; echo one >site.conf; echo two >site/css/a.css
			win cp site.conf shop:/etc/; win cp '.\site.conf' shop:/etc/b.conf; win cp 'C:\work\site.conf' shop:/c.conf
			win cp site shop:/etc; win cp 'site\.' shop:/content; win cp site/css/ shop:/slash
			cd site; win cp '..\site.conf' shop:/d.conf; win cp . shop:/dot`)
		w.sh("n1", `swarmnet exec shop -- cat /etc/site.conf /etc/b.conf /c.conf /d.conf \
			/etc/site/css/a.css /content/css/a.css /slash/a.css /dot/css/a.css | xargs`,
			"one one one one two two two two")
	})
	part("copies out", func(w windowsClient) {
		w.sh("n1", `swarmnet exec shop -- sh -c 'mkdir -p /logs/old; echo three >/logs/old/a.log'`)
		w.run(`win cp shop:/logs/old/a.log .; win cp shop:/logs/old/a.log b.log; win cp shop:/logs 'C:\work\all'
			win cp shop:/logs/. content; cat a.log b.log all/old/a.log content/old/a.log | xargs`,
			"three three three three")
	})
	part("sends bound files", func(w windowsClient) {
		w.run(`printf '#!/bin/sh\necho script ran\n' >start; echo private >key.pem; chmod 600 key.pem
			printf '%s\n' 'services:' '  app:' '    image: ` + whoamiImage + `' '    dns: 192.0.2.254' \
				'    volumes: ["./key.pem:/key.pem:ro", "./start:/start:ro"]' >stack.yml
			win stack deploy --detach=false -c stack.yml binds`)
		if configs := w.must("n1", "config", "ls", "-q"); configs != "" {
			w.t.Errorf("a file that may be private has become a config: %s", configs)
		}
		w.run(`win exec binds_app -- sh -c 'stat -c "%a %n" /key.pem /start; cat /key.pem; /start'`,
			"444 /key.pem", "555 /start", "private", "script ran")
	})
	part("finds the home in a stack file", func(w windowsClient) {
		w.run(`echo FROM=home >$profile/app.env
			printf '%s\n' 'services:' '  app:' '    image: app' '    env_file: ["~/app.env", ~\app.env]' \
				'    volumes: ["~/data:/data"]' >home.yml
			win stack config -c home.yml`, "FROM: home", `C:\users\tester`)
	})
	part("finds the home in arguments", func(w windowsClient) {
		w.run(`win cluster admin-cert -o '~/.swarmnet'; test -s $profile/.swarmnet/key.pem
			certs='~\.swarmnet'; echo four >$profile/four; win cp '~/four' shop:/; win cp shop:/four '~\back'
			echo 'services: {app: {image: app}}' >$profile/plain.yml; win stack config -c '~/plain.yml'
			cat $profile/back`, "image: app", "four")
	})
}
