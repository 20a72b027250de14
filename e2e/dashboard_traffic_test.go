package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// agreesWithDoctor waits until the page lists exactly the faults of `swarmnet doctor`, and these contain a text.
func (b *browser) agreesWithDoctor(c cluster, text string) {
	b.t.Helper()
	labtest.Eventually(b.t, "the page to list the faults of doctor", func() error {
		var faults []string
		findings, _ := c.look("n1", "doctor")
		for _, f := range findings {
			if f.Verdict == "wrong" {
				faults = append(faults, strings.ReplaceAll(f.Found+"Fix: "+f.Cure, "`", ""))
			}
		}
		want := strings.Join(slices.Sorted(slices.Values(faults)), "\n")
		got := b.eval(`$("#problems .more")?.click(),
			$$("#problems .reason").map(e => e.textContent).sort().join("\n")`)
		if got != want || !strings.Contains(want, text) {
			return fmt.Errorf("the page has:\n%s\ndoctor has:\n%s", got, want)
		}
		return nil
	})
}

// TestE2EDashboardOfTraffic shows the connections of a real cluster on the map. Then a worker drops VXLAN.
func TestE2EDashboardOfTraffic(t *testing.T) {
	slow(t)
	nft, curl := interpreter(t, "nft", "--version"), interpreter(t, "curl", "--version")
	c := managerWithWorkers(t, 2)
	b := c.browser("n1")
	c.bash("n1", `swarmnet network create -d overlay app
swarmnet address create --ip 192.0.2.100 --constraint node.hostname==n2 front
create() { swarmnet service create --network app --name $1 "${@:3}" -- swarmnet whoami --port $2; }
stack() { create "$@" --label com.docker.stack.namespace=${1%_*}; }
create proxy 443 --replicas 3 -p published=443,target=443,ip=192.0.2.100
create reports 80
stack shop_web 80 --replicas 3
stack shop_api 8080 --replicas 2
stack shop_cache 6379
stack shop_db 5432 --allow-from shop_api
stack shop_mail 25 -d --constraint node.labels.mail==yes
stack blog_web 80 --replicas 2
stack blog_db 3306`)
	c.agree(threeNodes...)
	c.answers("http://192.0.2.100:443")
	get := func(client, flags string, servers ...string) {
		task := c.runningTasks("n1", client)[0]
		c.bash(task.Node, fmt.Sprintf("swarmnet exec %s %s -s --noproxy '*' %s %s",
			task.ID, curl, strings.Join(servers, " "), flags))
	}
	get("proxy", "", "shop_web", "blog_web")
	get("shop_web", "-H Connection:close", "shop_api:8080/[1-40]")
	get("shop_api", "", "shop_mail:25", "shop_db:5432", "shop_cache:6379")
	get("blog_web", "", "blog_db:3306")
	url, _ := c.dashboard("n1")
	b.open(url + "?view=map")
	labtest.Eventually(t, "all connections on the map", func() error {
		get("reports", "-m 1 || true", "shop_db:5432")
		if n := b.eval(`$$("a.arrow").length`); n != 9.0 {
			return fmt.Errorf("%v arrows", n)
		}
		return nil
	})
	b.open(url + "?view=map") // arranged for all arrows
	b.shows(".box.failed", "mail 0/1 down")
	b.shows(".box.address", "front on n2 192.0.2.100")
	b.agreesWithDoctor(c, "node.labels.mail")
	b.mapIsReadable()
	b.screen(1360, 754, "light")
	b.picture("map")
	b.click(".box[title=shop_api]")
	b.shows("#details", "shop_api shop_mail 25/tcp no backend 1 .* shop_web shop_api 8080/tcp accepted 40 ")
	b.press("Escape")
	b.click(".label.failed")
	b.shows("#details", "reports shop_db 5432/tcp refused")
	b.press("Escape")

	c.rm("shop_mail")
	b.await(`document.title == "swarmnet"`)
	c.sh("n3", nft+` 'add table inet other; add chain inet other in { type filter hook input priority 0; }
		add rule inet other in udp dport 4789 drop'`)
	t.Log("dropped VXLAN is shown after", b.shows("#problems", "n3.*4789"))
	b.agreesWithDoctor(c, "4789")
	b.click("nav a")
	b.shows(".node.failed", "^n3 faulty")
	b.shows("#totals", "3 / 3 1 faulty")
	c.sh("n3", nft+" delete table inet other")
	b.agreesWithDoctor(c, "")
	b.await(`document.title == "swarmnet"`)
}
