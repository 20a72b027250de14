package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestContainersOfAProjectOutliveARehearsal(t *testing.T) {
	slowContainers(t)
	c := upForProjects(t, lab.Config{})
	c.types(0, "on n2 up -d; on n2 exec db touch /data/saved")
	c.soon("swarmnet volume ls --cluster", firstFilesKnown)
	c.types(0, `swarmnet volume export --pause -o data.tar shop_data; on n2 exec db touch /data/later
		test -z "$(tar tf data.tar 2>&1 >/dev/null)"
		for name in shop_data trial; do swarmnet volume import --node n1 $name <data.tar; done`)
	c.soon("swarmnet volume ls --cluster", "diverged")
	c.sh("n1", "swarmnet volume export --pause shop_data | tar t", "later")

	t.Log("the rehearsal gets the later file times")
	c.types(0, "on n2 down")
	c.soon(`swarmnet --node n1 run --rm --network none -v shop_data:/data localhost/app touch /data/tried
		swarmnet volume ls --cluster`, "outdated")
	c.types(0, "on n2 up -d; on n2 exec db ls /data", "other data on n1", "later")

	t.Log("only the volume of the same name has the labels")
	c.sh("n1", `test "$(swarmnet volume ls -q -f label=com.docker.compose.project=shop)" = shop_data`)
	c.suffer("n2", powerCut)
	c.types(0, "swarmnet node rm --force n2")
	said := c.types(0, "swarmnet volume import --activate --force --node n1 shop_data <data.tar; on n1 up -d")
	if strings.Contains(strings.ToLower(said), "warn") {
		t.Errorf("the restore warns:\n%s", said)
	}
}

func TestContainersOfAStackAreRestoredQuietly(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).project(t, "site", `x-quick: &quick {update_config: {monitor: 1ms}}
services:
  db: {image: app, volumes: ["rows:/rows", "/run/common:/common"], deploy: *quick}
  app: {image: app, volumes: ["uploads:/uploads", "/run/common:/common"], deploy: *quick}
  wiki: {image: app, volumes: ["/run/wiki:/wiki"], deploy: *quick}
  web:
    image: app
    volumes: ["pages:/pages"]
    deploy: {<<: *quick, replicas: 2, placement: {constraints: [node.hostname==n2]}}
volumes: {rows: {}, uploads: {}, pages: {}}
`)
	const folders = "mkdir /run/common /run/wiki; touch /run/common/f /run/wiki/f"
	const deploy = deployPlain + "--compose site"
	s.sh("n2", folders)
	s.run(0, deploy+`
		tar c compose.yml | swarmnet volume import --node n3 site_uploads
		for pair in db:rows app:uploads web:pages; do
			volume=${pair#*:}; swarmnet exec site_${pair%:*}.1 touch /$volume/saved
			swarmnet volume export --pause --node n2 -o $volume.tar site_$volume
		done`)
	s.suffer("n2", powerCut)
	s.run(0, "swarmnet node rm --force n2")
	s.sh("n3", folders)
	quiet := func(text string, pieces ...string) { s.run(0, text, append(pieces, "!warning")...) }
	const activate = "swarmnet volume import --activate --force --node n3 "
	quiet("swarmnet service update -d --constraint-rm node.hostname==n2 --constraint-add node.hostname==n3 site_web")
	quiet(activate+"site_rows <rows.tar", "also imported site_uploads")
	quiet(activate+"site_uploads <uploads.tar; swarmnet exec site_app.1 ls /uploads", "removed node n2", "saved")
	quiet(activate+"site_pages <pages.tar; swarmnet exec site_web.2 ls /pages", "saved")
	quiet("swarmnet service release --node n3 site_wiki.1")
	quiet("sed -i s/==n2/==n3/ compose.yml; " + deploy)
}
