package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

func (b *browser) logFirstContent() {
	b.t.Logf("first content after %.0f ms", b.eval(`performance.getEntriesByName("content")[0].startTime`))
}

// A laptop's screen has room for the names of a small stack.
func TestE2EDashboardKeepsNamesWhole(t *testing.T) {
	long(t)
	c := up(t)
	b := c.browser("n1")
	c.must("n1", "network", "create", "-d", "overlay", "hello_default")
	for _, flags := range []string{
		"--name hello_web --label com.docker.stack.namespace=hello --replicas 3 -p 8080:80 -- swarmnet whoami",
		"--name hello_db --replicas 0 --no-resolve-image --image localhost/whoami:1",
	} {
		c.must("n1", strings.Fields("service create --network hello_default "+flags)...)
	}
	url, _ := c.dashboard("n1")
	b.open(url)
	b.screen(1280, 800, "light")
	b.shows("#services", `hello_default \d+% [\d.]+ MB`) // all columns have their content
	b.fits()
	const broken = `$$("main td a").filter(a => a.getBoundingClientRect().height > 30).map(a => a.textContent).join(" ")`
	if names := b.eval(broken); names != "" {
		t.Errorf("these names take two lines: %v", names)
	}
}

// TestE2EDashboardTellsTheTruth has a stack with an alias, a sidecar, and a service on the host's network.
func TestE2EDashboardTellsTheTruth(t *testing.T) {
	long(t)
	c := up(t)
	b := c.browser("n1")
	const create = "swarmnet service create --update-monitor 1ms --name "
	c.sh("n1", "swarmnet network create -d overlay --ipv6 app\n"+
		create+"shop_db --network name=app,alias=store --constraint node.hostname==n3 -p 8080:80 -- swarmnet whoami\n"+
		create+"shop_web --network app --constraint node.hostname==n1 -- swarmnet whoami\n"+
		create+"side --network service:shop_web -- sleep 1d\n"+
		create+"bare --network host --constraint node.hostname==n1 -- sleep 1d")
	url, _ := c.dashboard("n1")
	b.open(url)
	b.shows("#services", `bare .* host .* side .* service:shop_web`)
	openTask := func(name string) {
		b.click(`.task[title^="` + name + `"]`)
		b.await(`$("dialog").open`) // until the next frame, it has the form of the previous task
	}
	for task, want := range map[string]string{"bare": "network of its host", "side": "network of shop_web"} {
		openTask(task)
		b.shows("#details", want)
		b.press("Escape")
		b.await(`!$("dialog").open`)
	}
	b.press("/", "store")
	b.shows("#services", "1 of 4 .* shop_db")
	b.press("Escape")

	openTask("shop_web")
	for _, probe := range [][2]string{{"store:81", "failed probe"}, {"store:80", "ok probe"}} {
		b.eval(`$("#to").focus(), $("#to").select()`)
		b.press(probe[0], "Enter")
		b.shows("#answer", "to "+probe[0]+" .*"+probe[1])
	}
	if flows := c.sh("n1", "swarmnet flows --outcomes"); strings.Contains(flows, "reset") {
		t.Errorf("the probes count as failures:\n%s", flows)
	}
	for _, width := range []int{1280, 360} {
		b.screen(width, 800, "light")
		const broken = `$$(".steps b, #details .facts .mono").filter(e => {
			const text = document.createRange(); text.selectNodeContents(e);
			return new Set([...text.getClientRects()].filter(r => r.width > 0).map(r => r.top)).size > 1
		}).map(e => e.textContent).join(" ")`
		if words := b.eval(broken); words != "" {
			t.Errorf("at a width of %d, these take two lines: %v", width, words)
		}
	}
	b.screen(1280, 800, "light")
	b.press("Escape")
	b.await(`!$("dialog").open`)

	openTask("shop_db")
	b.shows("#details", "Reached from Outside")
	c.succeeds(c.Kill("n3"))
	b.shows("#details", "Reached from Its node is down")
	b.press("Escape")

	c.succeeds(c.CutPair("n1", "n2"))
	b.shows("#outage", "No quorum on this manager .* If the others have a quorum")
	c.succeeds(c.HealPair("n1", "n2"))
	b.shows("#connection", "live")
	freezeDaemon(c, "n1", "")
	t.Log("a frozen manager is shown after", b.shows("#outage", "the manager does not answer"))
}

func TestE2ELabDashboardOutlivesANode(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	cmd := exec.CommandContext(t.Context(), binary, "lab", "--name", c.Name, "dashboard", "--addr", "127.0.0.1:0")
	out, err := cmd.StdoutPipe()
	c.succeeds(errors.Join(err, cmd.Start()))
	var url string
	_, err = fmt.Fscanln(out, &url)
	c.succeeds(err)
	r, err := (&http.Client{Timeout: testwait.Limit}).Get(url + "v1/stream")
	c.succeeds(err)
	defer r.Body.Close()
	c.succeeds(c.Kill("n1"))
	c.mustSoon("n2", "network", "create", "-d", "overlay", "afterwards")
	for line, stream := "", bufio.NewReader(r.Body); !strings.Contains(line, "afterwards"); {
		line, err = stream.ReadString('\n')
		c.succeeds(err)
	}
	c.succeeds(errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()))
}

// TestE2EDashboard uses the page in Chromium while a cluster works, and while more and more of it fails.
func TestE2EDashboard(t *testing.T) {
	long(t)
	c := up(t)
	b := c.browser("n1")
	c.createWeb()
	c.must("n1", "network", "create", "-d", "overlay", "--internal", "--subnet", "10.20.0.0/27", "data")
	for _, flags := range []string{
		"--name api --replicas 4 --network app --network data --publish 8443:80",
		"--name db --network data --constraint node.hostname==n2",
		"--name logs --mode global --network data",
	} {
		c.must("n1", strings.Fields("service create "+flags+" -- swarmnet whoami")...)
	}
	url, command := c.dashboard("n1")
	for range 3 {
		b.open(url)
		b.logFirstContent()
	}
	b.shows("#totals", "Nodes ready 3 / 3 .* Managers 3 / 3 quorum.* 11 / 11 .* Drift repaired")
	b.shows("#services", "web healthy 3 / 3 8080→80/tcp app")
	b.shows("#networks", "app 244 free .* data internal 19 free")
	b.shows("#events", `task logs.n\d started on n\d`)
	b.shows("#nodes", `n3 .* CPU \d+% Mem [1-9]\d*% Disk \d+%`)
	b.shows("#services", `8080→80/tcp app \d+% [\d.]+ MB`)
	b.await(`document.title == "swarmnet"`)
	b.picture("light")

	c.must("n1", "service", "scale", "-d", "web=5")
	t.Log("a change is shown after", b.shows("#services", `web \w+ \d / 5`))
	b.await(`$$("#nodes .task.good").length == 13`)
	c.must("n1", "service", "scale", "web=3")
	b.await(`$$("#nodes .task").length == 11`)
	b.shows("#events", "service web changed Replicas 5 → 3 by .* on n1")
	c.agree(threeNodes...)

	tracesByMouse(b)
	searchesByKeyboard(b)
	showsFailures(c, b)

	keepsTheMapWithoutQuorum(c, b)
	b.shows("#services", "web")
	c.stopDaemon("n1")
	b.shows("#outage", "Cluster unavailable")
	c.startDaemon("n1")
	c.startDaemon("n2")
	b.shows("#connection", "live")
	c.must("n1", "service", "rm", "web")
	b.await(`!$("#nodes").innerText.includes("web.")`)
	command.stop()
	b.shows("#outage", "Connection lost")
	b.stayedAt(url)
}

// keepsTheMapWithoutQuorum stops n2, the second of three managers. Only that node has counted the connection to db.
func keepsTheMapWithoutQuorum(c cluster, b *browser) {
	b.screen(1360, 900, "light")
	b.click("nav a:last-child")
	b.shows(".drawing", "db")
	c.stopDaemon("n2")
	b.shows("#outage", "No quorum")
	b.shows("#map", "db .* These flows are old: this manager has no quorum.$")
	b.await(`$(".box[title=db]") != null && getComputedStyle($("#map")).filter == "grayscale(1)"`)
	b.picture("outage")
	b.click("nav a")
}

func tracesByMouse(b *browser) {
	b.click(`.node:last-child .task[title^="api"]`)
	b.shows("#details", "Node n3 .* Reached from .* 192.0.2.2:8443 .* Network app Names api")
	b.click("button.client")
	b.shows("#answer", "ok from .* ok probe")
	b.picture("task")
	for to, want := range map[string]string{
		"db:80": "ok probe", "db:81": "failed probe", "192.0.2.254:80": "not a service",
	} {
		b.eval(`$("#to").focus(), $("#to").select()`)
		b.press(to, "Enter")
		b.shows("#answer", "to "+to+" .*"+want)
	}
	b.click("button.close")
	b.await(`!$("dialog").open`)
}

func searchesByKeyboard(b *browser) {
	b.press("/", "db")
	b.shows("#services", "1 of 4")
	b.shows("#nodes", "1 of 3 n2 .* db.1$")
	b.press("Tab", "Enter")
	b.shows("#details", "^service .* db healthy")
	b.press("Escape")
	b.await(`!$("dialog").open && document.activeElement.innerText == "db"`)
	b.press("/", "Escape")
	b.shows("#services", "^Services 4")
}

func showsFailures(c cluster, b *browser) {
	c.bash("n1", "swarmnet flows", "db") // makes n2 read its counters, which the flush resets
	c.damage("n2", "flush-tables", everywhere)
	b.t.Log("drift is shown after", b.shows("#events", "n2 repaired drift"))
	c.agree("n2")
	b.click(".node:nth-child(2) header a")
	b.click("#compare")
	b.shows("#details", `[1-9]\d* kernel objects repaired.* No differences`)
	b.press("Escape")

	const markup = "<img src=x onerror=alert>"
	c.must("n1", "service", "create", "-d", "--name", "odd", "--workdir", "/"+markup, "--", "true")
	b.shows("#problems", "service odd .*"+markup)
	b.shows("#services", "odd down")
	b.await(`$$("main img").length == 0`)
	c.bash("n1", "swarmnet service create -d --name site --replicas 0 --no-resolve-image --image localhost/site:1")
	b.shows("#services", "Image .*localhost/site:1")
	c.must("n1", "service", "rm", "odd", "site")

	c.bash("n2", "ln -s "+binary+" /run/legacy-app; setsid -f /run/legacy-app whoami --port 9000 &>/dev/null")
	c.answers(port("n2", 9000))
	c.must("n1", "service", "update", "-d", "--publish-add", "9000:80", "web")
	b.shows("#problems", "n2 .*9000.* Fix: ")
	b.shows("#services", "web warning")
	c.must("n1", "service", "update", "-d", "api", "--", "/opt/api/v2")
	b.shows("#problems", "service api .*paused")
	b.shows("#services", "api update paused")
	if err := c.Kill("n3"); err != nil {
		c.t.Fatal(err)
	}
	b.shows("#nodes", "n3 down")
	b.shows("#problems", "node n3 ")
	b.eval(`document.activeElement.blur()`)
	b.screen(1360, 900, "dark")
	b.await(`getComputedStyle(document.body).backgroundColor.match(/\d+/g).every(v => v < 50)`)
	b.picture("dark")
	b.screen(390, 1100, "light")
	b.picture("phone")
	long := strings.Repeat("w", 60)
	c.must("n1", "service", "create", "-d", "--name", long, "--network", "app", "--", "sleep", "1000")
	b.shows("#nodes", long)
	b.fits()
	b.click("#networks a")
	b.shows("#details", "^network .* app .*"+long)
	b.fits()
	b.press("Escape")
}

// TestE2EDashboardOfALab reads the page's data from this machine. Environments and commands are not in it.
func TestE2EDashboardOfALab(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}
	c.refused("n2", 1, []string{"worker"}, "dashboard")
	c.refused("n1", 2, []string{"loopback"}, "dashboard", "--addr", "192.0.2.1:9748")
	c.must("n1", "service", "create", "--name", "db", "-e", "A=hush!", "--label", "a=hush!",
		"--", "sh", "-c", "sleep 999 #hush!")
	c.must("n1", "service", "update", "-d", "--label-add", "hush!=hush!", "db", "--", "sh", "-c", "sleep 998 #hush!")
	cmd := exec.CommandContext(t.Context(), binary, "lab", "--name", c.Name, "dashboard", "--addr", "127.0.0.1:0")
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	var url string
	if _, err := fmt.Fscanln(out, &url); err != nil {
		t.Fatal(err)
	}
	r, err := (&http.Client{Timeout: testwait.Limit}).Get(url + "v1/stream")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	stream := bufio.NewReader(r.Body)
	for all := ""; !strings.Contains(all, `"db.1"`) || !strings.Contains(all, `"drift"`) ||
		!strings.Contains(all, "Command"); {
		line, err := stream.ReadString('\n')
		all += line
		if err != nil || strings.Contains(all, "hush!") {
			t.Fatalf("%v: %s", err, all)
		}
	}
	if err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()); err != nil {
		t.Error(err)
	}
}

// TestE2EWebAddr shows that the daemon serves the page only if asked, and to other hosts only for admins.
func TestE2EWebAddr(t *testing.T) {
	t.Parallel()
	curl := interpreter(t, "curl", "--version")
	c, admin, stranger := hosts(t, 2), filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "a")
	c.awaitHTTP("n1", "http://127.0.0.1:9748", "refused")
	for node, x := range map[string]struct{ addr, cert string }{
		"n1": {":9748", admin}, "n2": {"127.0.0.1:9748", stranger},
	} {
		c.stopDaemon(node)
		c.startDaemon(node, "--web-addr", x.addr)
		c.must(node, "cluster", "init")
		c.must(node, "cluster", "admin-cert", "-o", x.cert)
	}
	c.awaitHTTP("n2", "http://127.0.0.1:9748", "<title>swarmnet")
	with := func(dir string) string { return " --cert " + dir + "/cert.pem --key " + dir + "/key.pem" }
	const url = "https://192.0.2.1:9748/"
	for args, want := range map[string]string{
		url + with(admin): "200",
		url + "v1/diff?node=n1 -X POST" + with(admin): "200",
		url + " -H Host:n1" + with(admin):             "200",
		url + " -H Host:other.example" + with(admin):  "421",
		url:                      "000",
		url + with(stranger):     "000",
		"http://192.0.2.1:9748/": "400",
	} {
		line := curl + " -sS --noproxy * -o /dev/null -w %{http_code} --cacert " + admin + "/ca.pem " + args
		if r, err := c.Run(t.Context(), lab.Outside, strings.Fields(line)...); err != nil || r.Stdout != want {
			t.Errorf("%s: want %s: %+v, %v", args, want, r, err)
		}
	}
	remote, _ := c.dashboard(lab.Outside, "--host", "192.0.2.1:4747", "--cert-path", admin)
	c.awaitHTTP(lab.Outside, remote, "<title>swarmnet")
}
