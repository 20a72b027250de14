package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// siteChange is one change to a working site. It may be harmless.
type siteChange struct {
	// service has the mistake. If client is set, a finding of that service is right too, provided it matches the
	// regular expression says, which points to service.
	service, client, says string

	edits  []string // old and new text in the stack file
	hosts  []string // they run script, which affects no other site
	script string
}

// randomSiteChange returns the change of a seed. Consecutive seeds give different kinds of changes.
func randomSiteChange(seed uint64) siteChange {
	r := rand.New(rand.NewPCG(seed, 0))
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	swap := func(old string, with ...string) []string { return []string{old, pick(with...)} }
	ofAPI := func(edits []string) siteChange {
		return siteChange{service: "api", client: "web", says: `(\b|_)api\b`, edits: edits}
	}
	ofDB := func(edits []string) siteChange {
		return siteChange{service: "db", client: "api", says: `(\b|_)db\b|redis\.exceptions`, edits: edits}
	}
	onHosts := func(hosts []string, scripts ...string) siteChange {
		return siteChange{service: "api", hosts: hosts, script: pick(scripts...)}
	}
	block := func(hook string) string {
		return fmt.Sprintf(`nft "add table inet $STACK; add chain inet $STACK c { type filter hook %s priority 0; }
			add rule inet $STACK c ip daddr $SERVER %s"`, hook, pick("drop", "reject"))
	}
	option := pick("bind 127.0.0.1", "port 6380", "requirepass sesame", "maxmemory 1", "min-replicas-to-write 1")
	key := pick(`user: "1001"`, "extra_hosts: [db:192.0.2.99]", "dns: 192.0.2.99")
	// nginx logs a lookup's timeout only if its client still waits. A browser waits for the default of 30 s, but the
	// test's client gives up after 3 s.
	const silentResolver = "resolver_timeout 1s; resolver 192.0.2.99"
	all := []siteChange{
		{service: "web", edits: swap("api:8000", "api:80", "app:8000", "127.0.0.1:8000", "db:8000", "tasks.api:8000")},
		{service: "web", edits: swap("[front]", "[back]", "[default]")},
		{service: "web", edits: swap("listen 80", "listen 8080", "listen 127.0.0.1:80")},
		{service: "web", edits: swap("resolver 127.0.0.11", "resolver 127.0.0.1", silentResolver, "#")},
		ofAPI(swap("0.0.0.0:8000", "127.0.0.1:8000", "0.0.0.0:5000", "unix:/tmp/socket")),
		ofAPI(swap("[front, back]", "[front]", "[back]")),
		{service: "api", edits: swap("HOST: db", "HOST: redis", "HOST: 127.0.0.1", "HOST: web", "HOST: ${STACK}_db")},
		{service: "api", edits: append(withKey("db", `ports: ["1${PORT}:6379"]`), "PORT: 6379", "PORT: 1${PORT}")},
		{service: "api", edits: swap(".example.test/", ".exmaple.test/", ".example.test:81/")},
		{service: "api", edits: swap(":/uploads", ":/uploads:ro", ":/upload")},
		{service: "api", edits: withKey("api", key)},
		ofDB(swap("--dir /data", "--dir /data --"+option)),
		ofDB(swap("[back]", "[front]", "[default]")),
		ofDB(swap("replicas: 1", "replicas: 0", "replicas: 2")),
		onHosts(siteNodes, block("forward"), "ip route add "+pick("blackhole", "unreachable")+" $SERVER"),
		onHosts([]string{lab.Outside}, block("input"), "ip address del $SERVER/32 dev lo"),
		onHosts([]string{"n1"}, "chown -R 0 $UPLOADS", "chmod 0 $UPLOADS"),
	}
	return all[seed%uint64(len(all))]
}

// namedBy reports whether a finding names the service with the mistake.
func (c siteChange) namedBy(f siteFinding) bool {
	return f.Object == c.service || f.Object == c.client && regexp.MustCompile(c.says).MatchString(f.Found+" "+f.Output)
}

// If requests keep failing after a random change to a working stack, doctor names the right service.
func TestContainersDoctorOnChangedStacks(t *testing.T) {
	slowContainers(t)
	for batch := range slices.Chunk(seeds.Take(t, 17), 17) {
		t.Run(fmt.Sprint("from", batch[0]), func(t *testing.T) { // not parallel, because a batch loads the machine
			var names []string
			for _, seed := range batch {
				names = append(names, fmt.Sprint("seed", seed))
			}
			c, sites := newSites(t, names...)
			doctor := c.watchDoctor()
			eachSite(t, sites, func(i int, s *site) { randomSiteChange(batch[i]).try(s, doctor) })
		})
	}
}

func (c siteChange) try(s *site, doctor doctorWatch) {
	s.t.Logf("the change: %q %v %s", c.edits, c.hosts, c.script)
	s.deploy()
	s.startRequests()
	s.awaitServing()
	if found := doctor.nextComplete(s); len(found) > 0 {
		s.t.Errorf("the working stack has %v", found)
	}
	if c.edits != nil {
		s.deploy(c.edits...)
	}
	for _, host := range c.hosts {
		s.on(host, c.script)
	}
	defer doctor.blamesOnly(s, c.service, c.client)
	// doctor gives a new task a minute to open its first port, and only then blames it.
	labtest.Within(s.t, 3*time.Minute, "doctor to judge the change", func() error {
		failed := s.failures(6)
		found := doctor.nextOrAsked(s)
		switch {
		case failed == 0 && len(found) == 0:
			s.t.Log("the change is harmless")
		case failed == 0:
			return errors.New("requests succeed, but doctor has findings")
		case !slices.ContainsFunc(found, c.namedBy):
			return fmt.Errorf("requests fail, but doctor does not name %s:\n%s", c.service, s.logs())
		}
		return nil
	})
}

// A working stack has no finding at any time of its start, of rolling updates and of drains.
func TestContainersDoctorOnAWorkingStack(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	c, sites := newSites(t, "shop")
	s := sites[0]
	doctor := c.watchDoctor()
	s.startRequests()
	s.deploy("endpoint_mode: vip", "replicas: 2")
	s.awaitServing()
	var steps []string
	for _, key := range []string{"web", "api", "db"} {
		for _, order := range []string{"stop-first", "start-first"} {
			steps = append(steps, "swarmnet service update --force --update-order "+order+" shop_"+key)
		}
	}
	for _, n := range siteNodes {
		steps = append(steps, "swarmnet node update --availability drain "+n)
	}
	for _, i := range rand.New(rand.NewPCG(seeds.First(t), 0)).Perm(len(steps)) {
		t.Log(steps[i])
		c.sh("n1", steps[i])
		if _, node, drained := strings.Cut(steps[i], " drain "); drained {
			c.awaitOutput(node, "swarmnet ps -q && echo end", "^end$")
			c.must("n1", "node", "update", "--availability", "active", node)
		}
		s.awaitServing()
		doctor.next(s)
	}
	if failed := s.failures(20); failed > 0 { // doctor keeps running, so a late finding is seen too
		t.Errorf("%d requests have failed after the last step", failed)
	}
	statuses := s.statuses.text()
	t.Logf("%d of %d requests have succeeded, during %d runs of doctor",
		strings.Count(statuses, "200"), strings.Count(statuses, "\n"), len(doctor.runs()))
	for _, f := range doctor.history(s) {
		t.Errorf("a false finding: %s", f)
	}
}
