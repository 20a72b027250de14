package e2e

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	shopServices = "shop_mail shop_web shop_api shop_db shop_cache shop_queue blog_web blog_db proxy reports backup"
	shopFlows    = `outside proxy 443 48210
proxy shop_web 80 9120
proxy blog_web 80 730
shop_web shop_api 8080 5200
shop_api shop_db 5432 310
shop_api shop_cache 6379 44
shop_api shop_queue 5672 12
shop_api shop_mail 25 17 no-backend
shop_web shop_cache 6379 20
blog_web blog_db 3306 700
blog_web outside 443 9
reports shop_db 5432 36 refused
`
)

// mapIsReadable checks that no boxes or labels overlap, and that no arrow passes through a box.
func (b *browser) mapIsReadable() {
	b.t.Helper()
	b.await(`((parts, boxes, lines, origin) => {
		const rect = (e) => e.getBoundingClientRect(), rects = boxes.map(rect);
		const meet = (a, b) => a.left + 1 < b.right && b.left + 1 < a.right && a.top < b.bottom && b.top < a.bottom;
		for (const p of parts) {
			if (parts.some((q) => p != q && meet(rect(p), rect(q)))) return p.innerText + " is covered";
		}
		for (const line of lines) {
			for (let at = line.getTotalLength() - 3; at > 3; at -= 25) {
				const p = line.getPointAtLength(at), { zoom } = origin.style;
				const x = p.x * zoom + rect(origin).x, y = p.y * zoom + rect(origin).y;
				if (rects.some((r) => meet(r, new DOMRect(x, y)))) return line.parentNode.textContent + " is covered";
			}
		}
		return boxes.length > 1 && boxes.length <= 32 || boxes.length;
	})($$(".box, .label"), $$(".box"), $$(".drawing .line"), $(".drawing"))`)
}

func (b *browser) mapHas(names ...string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`(s => s == %q || s)($$(".box").map(e => e.title).sort().join())`, strings.Join(names, ",")))
}

// TestE2EDashboardMap uses the map with managers that report given flows and findings.
func TestE2EDashboardMap(t *testing.T) {
	long(t)
	c, b := loneBrowser(t)
	m := withServices(strings.Fields(shopServices)...)
	m.setFlows(shopFlows)
	mail, web := m.services.Services[0].GetId(), m.services.Services[1].GetId()
	m.diagnosis.findings.Store(&pb.DoctorResponse{Findings: []*pb.Finding{
		{Kind: "service", Id: mail, Check: "tasks", Verdict: "wrong", Found: "it crashes", Cure: "run `this`"},
		{Kind: "service", Id: web, Check: "spread", Verdict: "note", Found: "it is on one node"},
		{Kind: "cluster", Check: "quorum", Verdict: "ok"},
	}})
	url := c.dashboardOf(m)
	b.open(url)
	b.click("nav a:last-child")
	b.shows("#problems", "^1 problem service shop_mail tasks it crashes Fix: run this$")
	b.shows("#map", "stack shop stack blog .*front 192.0.2.100.* No connections seen backup$")
	b.shows(".box.failed", "mail 2/2 faulty")
	b.shows(".box.warning", "web 2/2 warning")
	for _, scheme := range []string{"dark", "light"} {
		b.screen(1360, 900, scheme)
		b.mapIsReadable()
		b.await(`new Set($$(".drawing .line").map(e => getComputedStyle(e).strokeDasharray)).size == 4`)
		b.await(`$$(".box, .label").map(e => getComputedStyle(e)).every(s => {
			const light = (c) => c.match(/[\d.]+/g)[1] / (c.startsWith("rgb") ? 255 : 1);
			return Math.abs(light(s.color) - light(s.backgroundColor)) > 0.3;
		})`)
	}
	mapOpensDetails(b)
	mapStaysWhileFlowsChange(b, m)
	b.stayedAt(url)
	mapKeepsMarkupAsText(c, b)
	mapOfAHundredServices(c, b)

	busy := withServices("web")
	busy.diagnosis.findings.Store(nil)
	b.open(c.dashboardOf(busy) + "?view=map")
	b.shows("main", "No findings.*is busy.* No flows.*is busy")
}

func mapOpensDetails(b *browser) {
	b.click(".label.failed")
	b.shows("#details", "reports → shop_db refused .*policy suggest shop_db .* reports shop_db 5432/tcp refused 36")
	b.press("Escape")
	b.click("#failed")
	b.mapHas("reports", "shop_api", "shop_db", "shop_mail")
	b.press("Tab", "Tab", "Tab", "Tab", "Tab", "Tab", "Enter") // past the stack and the boxes
	b.shows("#details", "shop_api → shop_mail no backend")
	b.press("Escape")
	b.click("#failed")
	b.click(".box[title=shop_web]")
	b.shows("#details", "Note: spread it is on one node Stack shop .* proxy shop_web 80/tcp accepted 9,120")
	b.click("#around")
	b.mapHas("proxy", "shop_api", "shop_cache", "shop_web")
	b.eval(`history.go(-2)`)
	b.shows("#map h2", "Connections")
	b.press("/", "3306")
	b.mapHas("blog_db", "blog_web")
	b.press("Escape")
	b.shows("#map", "stack shop")
}

func mapStaysWhileFlowsChange(b *browser, m *fakeManagers) {
	const unmoved = `before.every(([e, at]) => e.isConnected && JSON.stringify(e.getBoundingClientRect()) == at)`
	b.eval(`scrollTo(0, 0), window.before = $$(".box").map(e => [e, JSON.stringify(e.getBoundingClientRect())]), 0`)
	m.setFlows(shopFlows+"backup blog_db 3306 1\nshop_db shop_db 5432 2\nshop_queue proxy 443 99999\n"+
		"shop_cache shop_queue 1 1\nreports shop_db 5432 108\n", "node n3 has not answered")
	b.shows("#map .gaps", "node n3 has not answered")
	b.shows(".drawing", "backup.* 25%")
	b.await(unmoved)
	b.mapIsReadable()
	b.click("#tidy")
	b.await("!" + unmoved)
	b.mapIsReadable()
	b.screen(390, 900, "light")
	b.fits()
	b.screen(1360, 900, "light")
}

func mapKeepsMarkupAsText(c cluster, b *browser) {
	const markup = `"><img/src=x/onerror=alert>%,#&`
	m := withServices(markup + "_web")
	m.setFlows("sandbox:"+markup+" "+markup+"_web 80 1 refused", markup)
	m.diagnosis.findings.Store(&pb.DoctorResponse{Findings: []*pb.Finding{
		{Kind: "node", Name: markup, Check: markup, Verdict: "wrong", Found: markup, Cure: "`" + markup + "`"},
	}})
	b.open(c.dashboardOf(m) + "?view=map")
	b.click(".frame a")
	b.shows("#problems", "("+markup+".*){4}")
	b.shows("#map", "("+markup+".*){4}")
	for _, part := range []string{".box.other", ".box.service", ".label"} {
		b.click(part)
		b.shows("#details[open]", markup+" "+markup+"_web 80/tcp")
		b.await(`$$("main img, dialog img").length == 0`)
		b.press("Escape")
	}
}

func mapOfAHundredServices(c cluster, b *browser) {
	names, flows := []string{"proxy"}, "outside proxy 443 90000\n"
	for _, stack := range strings.Fields("shop blog admin partners orders search accounts billing stock mail audit") {
		for i, key := range strings.Fields("api web worker cron db cache queue files index") {
			names = append(names, stack+"_"+key)
			if i > 3 {
				flows += fmt.Sprintf("%s_api %[1]s_%s %d 50\n", stack, key, 5000+i)
			} else if i > 0 {
				flows += fmt.Sprintf("%s_%s %[1]s_api 8080 50\n", stack, key)
			}
		}
	}
	for _, stack := range strings.Fields("shop blog admin partners") {
		flows += "proxy " + stack + "_web 80 9000\n"
	}
	for _, pair := range strings.Fields(`shop>orders shop>search blog>search admin>accounts shop>accounts
		partners>orders orders>billing orders>stock search>stock accounts>mail billing>mail billing>audit`) {
		flows += strings.Replace(pair, ">", "_api ", 1) + "_api 8080 300\n"
	}
	flows += "partners_cron billing_db 5004 12 refused\n"
	m := withServices(names...)
	m.setFlows(flows)
	b.open(c.dashboardOf(m) + "?view=map")
	b.await(`$$(".box.group").length == 11 && $(".canvas").scrollWidth == $(".canvas").clientWidth`)
	b.shows(".label.failed", "refused")
	b.mapIsReadable()
	b.screen(1360, 490, "dark")
	b.picture("map-large")
	b.screen(1360, 900, "light")
	b.click(".box[title=billing]")
	b.await(`$$(".box.chosen").length == 9 && $$(".box").length == 13`)
	b.mapIsReadable()

	withoutStacks := func(separator string) {
		flat := strings.NewReplacer("_", separator).Replace
		m := withServices(strings.Fields(flat(strings.Join(names, " ")))...)
		m.setFlows(flat(flows))
		b.open(c.dashboardOf(m) + "?view=map")
		b.mapIsReadable()
	}
	withoutStacks("-")
	b.shows(".drawing", `billing-\* 9 services`)
	withoutStacks("")
	b.shows("#rest", "^78 more")
	b.shows(".drawing", "partnerscron .* billingdb")
	b.press("/", "stockfiles")
	b.mapHas("stockapi", "stockfiles")

	for i := range 1500 { // nearly every stack talks to every other
		flows += fmt.Sprintln(names[i%100], names[i*i%97], 80, i+1)
	}
	m.setFlows(flows)
	b.open(c.dashboardOf(m) + "?view=map")
	b.shows("#map", "more arrows not drawn")
	b.await(`$$("a.arrow.failed").length == 1`)
	b.mapIsReadable()
}
