package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// reportedFault is a mistake from a public report, applied to a site. All tasks run, but requests fail.
type reportedFault struct {
	name          string
	edits         []string    // pairs of old and new text in the stack file
	before, after func(*site) // run around the deploy; they may be nil
	// logged is a regular expression for the site's logs. It shows that requests fail for the intended reason.
	logged string
	// A right diagnosis is a finding of service that matches the regular expression says. If the cluster's state or a
	// node has the cause, the finding must name it. Otherwise it must quote the line that tells what has failed.
	service, says string
	never         string // wrong advice, which no finding may contain
}

const ratesURL = "http://${STACK}.example.test/"

var reportedFaults = []reportedFault{{
	// The application keeps the Redis address of a setup without containers.
	// https://github.com/hsliuping/TradingAgents-CN/issues/273
	name: "localhost", edits: []string{"REDIS_HOST: db", "REDIS_HOST: localhost"},
	logged:  `connecting to localhost:6379`,
	service: "api", says: `connect .*(localhost|127.0.0.1|::1\]):6379.*(itself|\bown\b|db)`,
}, {
	// The application has not joined the proxy's network.
	// https://github.com/vfarcic/docker-flow-proxy/issues/55
	name: "apart", edits: []string{"[front, back]", "[back]"},
	logged:  `api could not be resolved`,
	service: "web", says: `name .*apart_api.*network|name .*network.*apart_api`,
}, {
	// nginx resolves the name only at its start, and the application's next container has another address.
	// https://github.com/securo-finance/securo/issues/298
	name: "cached", edits: []string{"http://$$api", "http://api:8000", "mode: vip", "mode: dnsrr"},
	after: func(s *site) {
		s.awaitServing()
		s.on("n1", "swarmnet service update --force --update-order start-first cached_api")
	},
	logged:  `while connecting to upstream|" 499 `,
	service: "web", says: `connect .*:8000.*(no task|no longer|stale|former|\bold\b)`,
}, {
	// An editor has added a newline to the secret, and the application sends it as part of the password.
	// https://github.com/alexjustesen/speedtest-tracker/issues/1537
	name: "newline",
	edits: append(withKey("api", "secrets: [password]"), "--protected-mode no", "--requirepass sesame",
		"APP_KEY: key", "APP_KEY: key\n      REDIS_PASSWORD_FILE: /run/secrets/password",
		"\nconfigs:", "\nsecrets: {password: {file: password}}\nconfigs:"),
	before:  func(s *site) { s.file("password", "sesame\n") },
	logged:  `invalid username-password`,
	service: "api", says: `invalid username-password`,
}, {
	// A custom command loses the option that lets Redis serve other hosts.
	// https://github.com/redis/docker-library-redis/issues/58
	name: "protected", edits: []string{"--protected-mode no", "--appendonly yes"},
	// Redis explains itself before the first command. If that arrives early, redis-py drops it and logs no cause.
	logged:  `protected mode|Connection not ready`,
	service: "api|db", says: `protected mode|Connection not ready`,
}, {
	// The proxy speaks TLS to a port with plain HTTP. gunicorn waits for a line, so nginx needs a short timeout.
	// https://github.com/nginx-proxy/nginx-proxy/issues/1879
	name: "scheme", edits: []string{"http://$$api", "https://$$api; proxy_connect_timeout 1s"},
	logged:  `SSL handshaking`,
	service: "web", says: `SSL handshaking`,
}, {
	// An overlay's subnet hides a server of the company, which the hosts reach by their default route.
	// https://github.com/moby/moby/issues/24220
	name: "hidden",
	edits: []string{
		"back: {}", "back: {ipam: {config: [{subnet: 10.77.0.0/24}]}}", ratesURL, "http://10.77.0.200/",
	},
	before:  func(s *site) { s.on(lab.Outside, "ip address add 10.77.0.200/32 dev lo") },
	logged:  `urlopen error`,
	service: "api", says: `connect .*10.77.0.200.*(subnet|overlap|10.77.0.0/24)`,
}, {
	// The service needs the internet, but all its networks are internal.
	// https://github.com/bbvch-ai/aihub-core/pull/1446
	name: "closed", edits: []string{"front: {}", "front: {internal: true}", "back: {}", "back: {internal: true}"},
	logged:  `urlopen error`,
	service: "api", says: `(name|connect) .*\binternal\b`, never: "no answer from the name server",
}, {
	// The host's firewall drops the connections of containers to a server on that host.
	// https://github.com/chaifeng/ufw-docker/issues/53
	name: "input",
	edits: []string{
		ratesURL, "http://192.0.2.2:5000/", "endpoint_mode: vip", "placement: {constraints: [node.hostname==n2]}",
	},
	before: func(s *site) {
		s.start("n2", "whoami", "--port", "5000")
		s.on("n2", nftDrop("guard", "input", "iif != lo tcp dport 5000"))
	},
	logged:  `urlopen error timed out`,
	service: "api", says: `connect .*:5000.*(firewall|chain guard)`,
}, {
	// The mounted directory belongs to another user than the image's.
	// https://github.com/fqscfqj/Y2A-Auto/issues/102
	name: "owner", before: func(s *site) { s.on("n1", "chown 1005 $UPLOADS") },
	logged:  `Permission denied`,
	service: "api", says: `(denied|writ).*/uploads|/uploads.*writ`,
}, {
	// nginx asks a name server that does not know the services.
	// https://github.com/hassio-addons/app-nginx-proxy-manager/issues/177
	name: "resolver", edits: []string{"resolver 127.0.0.11", "resolver 192.0.2.254"},
	logged:  `api could not be resolved`,
	service: "web", says: `api could not be resolved|127.0.0.11`,
}, {
	// Without no_proxy, requests for another service go to the company's proxy, which cannot reach it.
	// https://github.com/device-management-toolkit/deployment/pull/610
	name: "company", edits: []string{ratesURL, "http://web/rates\n      http_proxy: http://192.0.2.254:3128"},
	before: func(s *site) {
		s.startCommand(lab.Outside, "busybox", "nc", "-ll", "-p", "3128", "-e", "sh", "-c",
			`grep -q '^.$'; printf 'HTTP/1.0 504 Gateway Timeout\r\n\r\n'`)
	},
	logged:  `HTTP Error 504`,
	service: "api", says: `(?i)(http|no)_proxy`,
}, {
	// The host's name in Docker Desktop does not resolve without an entry in extra_hosts.
	// https://github.com/docker/for-mac/issues/2965
	name: "desktop", edits: []string{ratesURL, "http://host.docker.internal:5001/"},
	logged:  `urlopen error .*(not known|name resolution)`,
	service: "api", says: `name .*host.docker.internal`,
}, {
	// A variable that each request needs is not set.
	// https://github.com/cachethq/Docker/issues/310
	name: "unset", edits: []string{"APP_KEY: key", ""},
	logged:  `KeyError: 'APP_KEY'`,
	service: "api", says: `APP_KEY`,
}}

func TestContainersDoctorExplainsReportedFaults(t *testing.T) {
	slowContainers(t)
	var names []string
	for _, f := range reportedFaults {
		names = append(names, f.name)
	}
	c, sites := newSites(t, names...) // not parallel, because so many containers load the machine
	doctor := c.watchDoctor()
	eachSite(t, sites, func(i int, s *site) {
		f := reportedFaults[i]
		f.inject(s)
		defer doctor.blamesOnly(s, strings.Split(f.service, "|")...)
		right := regexp.MustCompile("^(" + f.service + ") .*(" + f.says + ")")
		labtest.Within(s.t, time.Minute, "a right diagnosis", func() error {
			found := doctor.nextOrAsked(s)
			if !slices.ContainsFunc(found, func(f siteFinding) bool { return right.MatchString(f.String()) }) {
				return fmt.Errorf("no finding matches %s", right)
			}
			return nil
		})
		for range 6 { // other checks need more failures, and must not blame the wrong service then
			doctor.next(s)
		}
		if f.never != "" && strings.Contains(fmt.Sprint(doctor.history(s)), f.never) {
			s.t.Errorf("wrong advice: %s", f.never)
		}
	})
}

// inject deploys a site with the fault, and waits until its requests fail.
func (f reportedFault) inject(s *site) {
	if f.before != nil {
		f.before(s)
	}
	s.deploy(f.edits...)
	s.startRequests()
	if f.after != nil {
		f.after(s)
	}
	labtest.Within(s.t, time.Minute, "requests to fail with "+f.logged, func() error {
		failed := s.failures(3)
		if logs := s.logs(); failed == 0 || !regexp.MustCompile(f.logged).MatchString(logs) {
			return fmt.Errorf("%d have failed:\n%s", failed, logs)
		}
		return nil
	})
}
