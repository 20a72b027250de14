package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const (
	deployShop    = "swarmnet stack deploy --resolve-image never -c compose.yml shop"
	composeShop   = deployShop + " --compose"
	quickRestarts = "dns: 127.0.0.1, deploy: {update_config: {monitor: 100ms}, restart_policy: {delay: 100ms}}"
	// shopWithReader has a writer and a reader of one folder.
	shopWithReader = `services:
  db: {image: app, volumes: ["./data:/data", "/run/logs/db:/logs"], ` + quickRestarts + `}
  backup: {image: app, volumes: ["./data:/data:ro"], ` + quickRestarts + `}
`
)

// reads waits until the task of a service finds a text in a file.
func (s stacks) reads(service, file, text string) {
	s.t.Helper()
	s.soon("swarmnet exec "+service+".1 busybox cat "+file, text)
}

// ownFolders gives each node its own ./data, of which only that of n3 has orders.
func (s stacks) ownFolders() {
	for _, node := range []string{"n1", "n2", "n3"} {
		s.sh(node, "mkdir -p /run/shop/data")
	}
	s.sh("n3", "echo orders >/run/shop/data/f")
}

func TestContainersStayWithTheirBinds(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).project(t, "shop", shopWithReader)
	s.ownFolders()
	s.run(0, composeShop+" --dry-run", "/run/logs/db is created on n3")
	s.sh("n3", "test ! -e /run/logs")
	s.run(0, composeShop, "runs only on n3")
	s.startsNoTask("shop", composeShop)

	s.run(0, "swarmnet node update --availability drain n3", "`swarmnet service release shop_db.1`")
	s.soon("swarmnet service ps --no-trunc shop_db", "waits for its data on node n3")
	s.sh("n2", "echo restored >/run/shop/data/f")
	s.run(0, "swarmnet service release --node n2 shop_db.1", "stay on n3")
	s.reads("shop_db", "/data/f", "restored")
	s.reads("shop_backup", "/data/f", "restored")

	s.run(0, "swarmnet node update --availability active n3; echo stale >data/f; swarmnet stack rm shop")
	s.run(0, composeShop, "not the other files at that path on n1, n3")
	s.reads("shop_db", "/data/f", "restored")
}

func TestContainersKeepBindsThroughOutages(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).project(t, "shop", shopWithReader)
	s.ownFolders()
	s.run(0, composeShop)
	s.succeeds(s.Cut("n3"))
	s.soon("swarmnet service ps --no-trunc shop_db", "waits for its data on node n3")
	s.succeeds(s.Heal("n3"))
	s.reads("shop_db", "/data/f", "orders")

	s.rejoin("n3")
	s.reads("shop_db", "/data/f", "orders")
	s.reads("shop_backup", "/data/f", "orders")
	s.run(0, composeShop, "is unchanged")

	t.Log("a lost folder is not replaced by an empty one, and a moved one is followed")
	s.sh("n3", "rm -r /run/shop/data /run/logs; swarmnet kill $(swarmnet ps -q)")
	s.soon("swarmnet service ps --no-trunc shop_db", "mount source")
	s.run(1, composeShop, "/run/shop/data is gone from n3")
	s.sh("n2", "mkdir -p /run/logs/db; echo moved | tee /run/shop/data/f /run/logs/db/f")
	s.run(0, composeShop, "the service leaves n3")
	s.reads("shop_db", "/data/f", "moved")

	t.Log("the advice for a lost node works")
	s.succeeds(s.Kill("n2"))
	s.soon("swarmnet service ps --no-trunc shop_db", "`swarmnet service release shop_db.1`")
	s.run(0, "swarmnet service release shop_db.1")
	s.soon("swarmnet exec shop_db.1 sh -c 'echo again >/data/f' && echo written", "written")
	s.reads("shop_backup", "/data/f", "again")
}

func TestContainersLeaveAnUnreportedWriteBehind(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).project(t, "shop", `services: {db: {image: app, volumes: ["/run/up:/data"], `+quickRestarts+`}}`)
	s.sh("n3", "mkdir -m 750 /run/up; chown 7:8 /run/up")
	s.run(0, deployShop)
	s.succeeds(s.Cut("n3"))
	s.sh("n3", "echo photo >/run/up/f")
	s.soon("swarmnet service ps -f node=n1 -f node=n2 shop_db", "Running")
	s.soon("swarmnet exec shop_db.1 busybox stat -c %a:%u:%g /data", "750:7:8")
	s.succeeds(s.Heal("n3"))
	s.soon("swarmnet doctor || true", "/run/up on n3 has files that shop_db lacks")
	s.sh("n3", "grep photo /run/up/f; rm /run/up/f")
	s.soon("swarmnet doctor >report || true; grep ' note' report && echo left: $(grep -c 'has files that' report).", "left: 0.")
}

func TestContainersFailOverWithBinds(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	shared := t.TempDir() + "/new" // all nodes of a lab see it
	s := composeLab(t).project(t, "shop",
		`services: {db: {image: app, volumes: ["`+shared+`:/data"], `+quickRestarts+`}}`)
	failsOver := func() {
		t.Helper()
		node := s.awaitRunning("shop_db", 1)[0].Node
		s.run(0, "swarmnet node update --availability drain "+node, "!waits")
		s.awaitContainers(node, 0)
		s.reads("shop_db", "/data/f", "orders")
	}
	s.run(0, composeShop+"; echo orders >"+shared+"/f", "!runs only")
	failsOver()
	s.run(0, deployShop+" --compose=false", "!runs only", "!warning")
	failsOver()
}

// pushWithVolume returns the name of an image with VOLUME /data that only a registry has.
func (s stacks) pushWithVolume() string {
	config := map[string]any{
		"Env": []string{"PATH=/bin"}, "Cmd": []string{"httpd", "-f"}, "StopSignal": "SIGKILL",
		"Volumes": map[string]any{"/data": struct{}{}},
	}
	s.serveRegistry("n1", "n2", "n3").Push("1", labimage.New(config, busyboxLayer(s.t)).Archive("app:1"))
	return localRegistry + "/app:1"
}

func TestContainersKeepAnonymousVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t)
	s = s.project(t, "shop", `volumes: {files: {external: true}}
services:
  db: {image: "`+s.pushWithVolume()+`", volumes: [/listed], environment: [V], `+quickRestarts+`}
  web: {image: app, volumes: ["files:/files"], `+quickRestarts+`}
`)
	const deploy = "swarmnet stack deploy -c compose.yml shop"
	s.run(1, "swarmnet volume create filez; "+deploy, "volume files does not exist", "filez?", "!Creating")
	s.run(1, deployShop+" --dry-run", "volume files does not exist")
	s.run(0, "swarmnet volume create files; "+composeShop+" --dry-run", "cannot read the image")
	s.run(0, deploy, "!cannot read")
	s.run(0, "swarmnet exec shop_db.1 sh -c 'printf ord >/data/f; echo ers >/listed/f'")
	s.startsNoTask("shop", deploy)
	s.sh(s.awaitRunning("shop_db", 1)[0].Node, "swarmnet kill $(swarmnet ps -q -f name=shop_db)")
	s.soon("swarmnet service ps shop_db", "Failed")
	s.reads("shop_db", "/data/f /listed/f", "orders")
	for _, change := range []string{"V=2 ", "swarmnet stack rm shop; "} {
		s.run(0, change+deploy, "!deletes")
		s.reads("shop_db", "/data/f /listed/f", "orders")
	}
}

func TestContainersKeepTheDataOfAReleasedStack(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	old := strings.Replace(composeShop, "swarmnet", releasedProgram(t, "SWARMNET_LEVEL5"), 1)
	s := composeLab(t)
	s = s.project(t, "shop", `services:
  db: {image: app, volumes: ["./data:/data"], `+quickRestarts+`}
  cache: {image: "`+s.pushWithVolume()+`", volumes: ["/run/shop/data:/own"], environment: [V], `+quickRestarts+`}
`)
	s.ownFolders()
	s.run(0, old, "runs only on n3")
	s.rejoin("n3")
	s.reads("shop_db", "/data/f", "orders")
	s.soon("swarmnet exec shop_cache.1 sh -c 'echo carts >/data/f' && echo written", "written")
	s.run(0, composeShop, "the data in /data still ends with its task")
	s.reads("shop_cache", "/data/f", "carts")
	s.reads("shop_db", "/data/f", "orders")
	s.run(0, "V=2 "+composeShop+" --dry-run", "this update deletes the data in /data")
	s.run(0, "swarmnet cp shop_cache.1:/data saved; swarmnet service rm shop_cache; "+composeShop, "!still ends")
	s.soon("swarmnet volume ls --cluster", "shop_cache_")
}
