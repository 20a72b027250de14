package e2e

import (
	"fmt"
	"strings"
	"testing"
)

const shopOnTheDashboard = `services:
  web:
    image: app
    ports: ["8080:80", "8081:81"]
    networks: [front, back]
    dns: 127.0.0.1
    deploy: {update_config: {monitor: 100ms}, placement: {constraints: [node.hostname==n1]}}
  db:
    image: app
    volumes: ["data:/data"]
    networks: [back]
    dns: 127.0.0.1
    deploy: {update_config: {monitor: 100ms}, placement: {constraints: [node.hostname==n2]}}
networks:
  front: {driver_opts: {encrypted: ""}}
  back: {enable_ipv6: true, ipam: {config: [{subnet: 10.0.7.0/24}, {subnet: "fd12:3456:789a:bcde:1234:5678::/96"}]}}
volumes:
  data:
`

// stackPage is the dashboard of a cluster with the stack shopOnTheDashboard.
type stackPage struct {
	*browser
	s stacks
}

// TestContainersOnTheDashboard compares the page of a real stack with the answers of the command line.
func TestContainersOnTheDashboard(t *testing.T) {
	longContainers(t)
	needContainers(t)
	s := composeLab(t).project(t, "shop", shopOnTheDashboard)
	b := s.browser("n1")
	s.run(0, deployShop)
	s.run(0, "swarmnet exec shop_db.1 sh -c 'echo orders >/data/f'")
	s.soon("swarmnet exec shop_web.1 get db", "app")
	url, command := s.dashboard("n1")
	step := func(name string, check func(stackPage)) {
		t.Run(name, func(t *testing.T) {
			b.t = t
			b.screen(1360, 900, "light")
			b.open(url)
			check(stackPage{b, stacks{cluster{s.Lab, t}, s.home}})
		})
	}
	step("images and volumes", stackPage.hasImagesAndVolumes)
	step("closed ports", stackPage.drawsNoArrowToClosedPorts)
	step("traces", stackPage.tracesToAllNames)
	step("search", stackPage.findsWhatCommandsPrint)
	step("phone", stackPage.keepsValuesWhole)
	step("events", stackPage.showsOldAndNewValues)
	step("network change", stackPage.showsWhatAChangeWaitsFor)
	step("restart", func(p stackPage) {
		command.stop()
		p.shows("#outage", "Connection lost")
		p.s.dashboard("n1")
		p.shows("#outage", "^Access refused (?!.*Trying again).* open the new address")
	})
}

func (p stackPage) hasImagesAndVolumes() {
	p.shows("#services", "shop_db stack shop healthy 1 / 1 shop_back localhost/app")
	p.shows("#volumes", "shop_data current n2 shop_db in use by shop_db.1")
	p.click(".measure")
	p.shows("#volumes", `shop_db.1 [1-9][\d.]* k?B`)
	p.picture("stack")
}

func (p stackPage) drawsNoArrowToClosedPorts() {
	for _, to := range []string{"web:81", ":8081"} {
		p.s.run(1, "swarmnet trace shop_db "+to, "nothing listens")
	}
	p.s.run(0, "swarmnet trace shop_db shop_web.1", "the closed port")
	p.s.run(0, "swarmnet exec shop_web.1 get db")
	p.click("nav a:last-child")
	p.click(".box[title=shop_db]")
	p.shows("#details .flows", `Last shop_web shop_db 80/tcp accepted 2 [\d:]+$`)
	p.await(`$$("a.arrow").length == 1`)
	p.s.lacks("n1", "swarmnet flows --filter to=shop_web", "accepted")
}

func (p stackPage) tracesToAllNames() {
	task := p.s.runningTasks("n1", "shop_web")[0]
	p.click(`.task[title^="shop_db"]`)
	for to, want := range map[string]string{
		"web.shop_back:80": "ok probe", "tasks.web.shop_back:80": "ok probe", "shop_web.1:80": "ok probe",
		"shop_web.1." + task.ID + ":80": "ok probe", "192.0.2.1:8080": "ok probe",
		"192.0.2.254:80": "not a service",
	} {
		p.await(`$("#to").focus(), $("#to").select(), true`)
		p.press(to, "Enter")
		p.shows("#answer", "to "+to+" .*"+want)
	}
}

func (p stackPage) findsWhatCommandsPrint() {
	printed := func(command string) string { return strings.TrimSpace(p.s.run(0, "swarmnet "+command)) }
	task := p.s.runningTasks("n1", "shop_web")[0]
	fullName := "shop_web.1." + printed("service ps -q --no-trunc shop_web")
	vip := printed(`service inspect shop_db --format '{{range .VIPs}}{{.Addr}} {{end}}'`)
	vip4, vip6, _ := strings.Cut(vip, " ")
	const web, db = "^Services 1 of 2 .* shop_web ", "^Services 1 of 2 .* shop_db "
	for _, c := range []struct{ query, card, want string }{
		{vip4 + ":80", "#services", db},
		{"[" + vip6 + "]:80", "#services", db},
		{":8080", "#services", web},
		{"db.shop_back:80", "#services", db},
		{":808", "#services", "^Services 0 of 2"},
		{"192.0.2.2:8080", "#services", web},
		{printed("service ls --filter name=shop_web --format '{{.Ports}}'"), "#services", web},
		{fullName, "#nodes", "^Nodes 1 of 3 .* shop_web.1$"},
		{"shop_web.1." + task.ID, "#events", "shop_web.1 started"},
		{"encrypted", "#networks", "^Networks 1 of 3 .* shop_front encrypted"},
	} {
		p.press("/", c.query)
		p.await(fmt.Sprintf(`$("#search").value == %q && new Promise(done => requestAnimationFrame(() => done(true)))`, c.query))
		p.shows(c.card, c.want)
		p.eval(`$("#search").blur()`)
	}
}

// hasWholeValues checks that no value in the details is cut off, and that addresses break only after a colon.
func (b *browser) hasWholeValues() {
	b.t.Helper()
	b.await(`(() => {
		for (const e of $$("dialog td, dialog dd")) {
			const cut = e.scrollWidth > e.clientWidth || e.getBoundingClientRect().right > innerWidth;
			if (cut) return e.textContent + " is cut off";
		}
		for (const e of $$("dialog .mono")) {
			for (const walk = document.createTreeWalker(e, NodeFilter.SHOW_TEXT); walk.nextNode(); ) {
				for (const group of walk.currentNode.data.matchAll(/\w+/g)) {
					const range = document.createRange();
					range.setStart(walk.currentNode, group.index);
					range.setEnd(walk.currentNode, group.index + group[0].length);
					if (range.getClientRects().length > 1) return e.textContent + " breaks inside " + group[0];
				}
			}
		}
		return true;
	})()`)
}

func (p stackPage) keepsValuesWhole() {
	db := strings.TrimSpace(p.s.run(0, "swarmnet service ls -q --filter name=shop_db"))
	p.screen(390, 1100, "light")
	for _, c := range []struct{ name, link, want string }{
		{"network", "#networks tr:nth-child(2) a", "Subnets .*fd12:3456"},
		{"service", `#services a[href="#service/` + db + `"]`, "80/tcp .* shop_data"},
		{"task", `.task[title^="shop_db"]`, "Address .*fd12:3456"},
	} {
		p.t.Run(c.name, func(t *testing.T) {
			defer func(outer *testing.T) { p.t = outer }(p.t)
			p.t = t
			defer p.press("Escape")
			p.click(c.link)
			p.shows("#details[open]", c.want)
			p.picture("phone-" + c.name)
			p.hasWholeValues()
		})
	}
}

func (p stackPage) showsOldAndNewValues() {
	p.s.run(0, `swarmnet network update --encrypted=false shop_front
swarmnet service update -d --publish-take 8081:81 shop_db
swarmnet service update -d --allow-from shop_web shop_db`)
	p.shows("#events", "shop_front changed [^:]*Encrypted true → false")
	p.shows("#events", `shop_web changed Ports \S.*8081.* → .*8080`)
	p.shows("#events", `AllowFrom none → \[shop_web\]`)
}

func (p stackPage) showsWhatAChangeWaitsFor() {
	p.s.run(0, "swarmnet cluster update --node-down-after 1h")
	p.s.stopDaemon("n2")
	p.s.run(0, "swarmnet network update -d --internal shop_back; swarmnet network update -d --encrypted shop_front")
	const awaited = "waits for these nodes to apply it: n2"
	p.s.run(0, "swarmnet network inspect shop_back", awaited)
	p.shows("#networks", "shop_back becoming internal .*"+awaited+" .* shop_front becoming encrypted .*"+awaited)
	p.picture("change")
	p.screen(390, 1900, "light")
	p.picture("phone-change")
	p.click("#networks a")
	p.shows("#details[open]", "shop_back becoming internal (?!.*Options.*internal).*"+awaited)
	p.press("Escape")
	p.s.startDaemon("n2")
	p.shows("#networks", `shop_back internal \d.* shop_front encrypted \d`)
}
