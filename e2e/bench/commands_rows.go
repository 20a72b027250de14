package main

import "slices"

const (
	deployDetached = "stack deploy --detach=true --resolve-image never"
	deployWaiting  = "stack deploy --detach=false --resolve-image never"
	// changeOneService precedes the name of a stack's file. It writes changed.yml, in which a variable of s1 differs.
	changeOneService = `sed "s/value-1-0/$id/" >changed.yml `
	// newService follows `service create` and a name.
	newService = " --no-resolve-image --network app --endpoint-mode dnsrr --stop-signal KILL " + sleepImage
	webServer  = " --no-resolve-image --network app --stop-signal KILL " + sleepImage + " httpd -f"
	// writeLog is a program that prints 1,000 lines for each service.
	writeLog = ` sh -c "busybox yes GET /some/path/of/a/page HTTP/1.1 200 1234 from a client with a browser |
		busybox head -n $((1000 * n)); sleep 1d"`
	withoutFirewall = "firewall: a deploy with 3 ports, beside no rules"
)

// rowKind says how a row is measured.
type rowKind int

const (
	readsState     rowKind = iota // until the client exits
	changesState                  // until the daemon is calm
	fromAfar                      // in round trips
	restartsDaemon                // it has no command
)

// commandRow is a measured command. Its command and scripts have the variables of commandLab.script, and the functions
// of commandPrelude.
type commandRow struct {
	name          string
	kind          rowKind
	through       []commandInterface
	command       string // the words of one program
	node          string // of the client, if that is not the daemon's
	before, after string // scripts around each run
	prints        string // a part of the output
	otherStatus   int    // an exit status beside 0 that is no failure
	baseline      string // the name of an earlier row to compare with
}

// commandPart has rows that need the same objects. Its scripts run once on each side that a selected row uses.
type commandPart struct {
	setup, teardown string
	rows            []commandRow
}

var (
	everyInterface = []commandInterface{ownCLI, dockerOnOwn, dockerOnSwarm}
	bothDockers    = []commandInterface{dockerOnOwn, dockerOnSwarm}
	ownDaemon      = []commandInterface{ownCLI, dockerOnOwn}
	onlyOwnCLI     = []commandInterface{ownCLI}
)

func commandParts() []commandPart {
	return slices.Concat(
		[]commandPart{{rows: readRows()}, containerPart(), livePart(), {rows: changeRows()}, {rows: farRows()}},
		manyTasksParts(), networkParts(), firewallParts(), []commandPart{{rows: managerRows()}})
}

// reading returns a row that reads with the client of each interface.
func reading(name, args string) commandRow {
	return commandRow{name: name, through: everyInterface, command: "$cli " + args}
}

// readings returns rows that are named after their arguments.
func readings(through []commandInterface, all ...string) (rows []commandRow) {
	for _, args := range all {
		rows = append(rows, reading(args, args).only(through))
	}
	return rows
}

// changing returns a row that makes a change with the client of each interface.
func changing(name, args string) commandRow {
	return commandRow{name: name, kind: changesState, through: everyInterface, command: "$cli " + args}
}

// completing returns a row that completes a word. Completion exits with 0 if it gives up, so the output is checked.
func completing(what, args, offers string) commandRow {
	r := reading("complete "+what, "__complete "+args)
	r.prints = offers
	return r
}

// fetching returns a row that asks with curl.
func fetching(name, args string) commandRow {
	return commandRow{name: name, through: bothDockers, command: "curl -fsS " + args}
}

// diagnosing returns a row of a command that exits with 1 if it finds a problem.
func diagnosing(name, args, prints string) commandRow {
	return commandRow{name: name, through: onlyOwnCLI, command: "$cli " + args, otherStatus: 1, prints: prints}
}

func (r commandRow) only(through []commandInterface) commandRow {
	r.through = through
	return r
}

func (r commandRow) between(before, after string) commandRow {
	r.before, r.after = before, after
	return r
}

func (r commandRow) afar() commandRow {
	r.name, r.kind = "afar: "+r.name, fromAfar
	return r
}

// redeploying returns the rows of a deploy without a change and with one. The same client deploys before each run,
// because two clients may make different specs from one file.
func redeploying(name, deploy, stack string) []commandRow {
	unchanged := deploy + " -c " + stack + ".yml " + stack
	return []commandRow{
		changing(name+", unchanged", unchanged).between("$cli "+unchanged, ""),
		changing(name+", one change", deploy+" -c changed.yml "+stack).
			between("$cli "+unchanged+"; "+changeOneService+stack+".yml", ""),
	}
}

// deployingNew returns the row of a stack's first deploy.
func deployingNew(name, deploy, stack string) commandRow {
	return changing(name, deploy+" -c "+stack+".yml "+stack).between("", "remove "+stack)
}

func readRows() []commandRow {
	rows := []commandRow{{name: "at rest for 10 s", through: []commandInterface{ownCLI, dockerOnSwarm}, command: "sleep 10"}}
	rows = append(rows, readings(everyInterface, "--version", "--help", "version", "info",
		"service ls", "service ls -q", "service ls --filter name=shop_s1", "service ps shop_s1", "service inspect shop_s1",
		"network ls", "network inspect shop_n1", "secret ls", "secret inspect shop_k1", "config ls", "config inspect shop_c1",
		"volume ls", "volume inspect v1", "node ls", "node inspect self", "inspect shop_s1",
		"stack ls", "stack ps shop", "stack ps big", "stack services shop", "stack services big", "stack config -c big.yml",
		"events --since 3h --until 0s")...)
	rows = append(rows,
		reading("service inspect of N", "service inspect $(seq -f big_s%g $n)"),
		reading("network inspect of N", "network inspect $(seq -f big_n%g $n)"),
		completing("a command", "serv", "service"),
		completing("a service", "service ps shop_", "shop_s1"),
		completing("a network", "network inspect shop_", "shop_n1"),
		completing("a stack", "stack ps s", "shop"),
		reading("stack deploy shop --dry-run", deployDetached+" --dry-run -c shop.yml shop").only(onlyOwnCLI),
		reading("stack deploy big --dry-run", deployDetached+" --dry-run -c big.yml big").only(onlyOwnCLI),
		reading("cluster backup", "cluster backup backup-$id").only(onlyOwnCLI).between("", "rm backup-*"),
		fetching("GET /metrics", "http://127.0.0.1:9747/metrics"))
	for _, path := range []string{"/services", "/services?status=true", "/tasks", "/networks", "/nodes", "/volumes"} {
		rows = append(rows, fetching("GET "+path, "--unix-socket "+meteredDocker+" 'http://docker"+path+"'"))
	}
	return rows
}

// containerPart has the container box and the service talk, each with a log of 1,000 N lines. The volume of box has
// 50 N small files.
func containerPart() commandPart {
	return commandPart{
		setup: `docker run -d --name box --network app --stop-signal KILL -v files:/data ` + sleepImage + writeLog + `
			docker cp files box:/data
			docker service create -d --name talk` + newService + writeLog + `
			await running talk 1
			logged() { [ $("$@" | wc -l) = $((1000 * n)) ]; }
			await logged docker logs box
			await logged docker service logs talk`,
		teardown: "docker rm -f box; docker service rm talk; await none docker ps -q; await docker volume rm files",
		rows: slices.Concat(
			readings(everyInterface, "ps", "node ps", "system df", "exec box true", "cp box:/data -",
				"logs --tail 10 box", "logs --since 1s box", "logs box",
				"service logs --tail 10 talk", "service logs --since 1s talk", "service logs talk"),
			readings(onlyOwnCLI, "network endpoints", "flows", "diff", "volume export --force files"),
			[]commandRow{
				completing("a container", "logs bo", "box"),
				diagnosing("trace box talk:80", "trace box talk:80", "talk"),
				diagnosing("doctor", "doctor", "problem"),
				changing("cp into a container", "cp files box:/tmp/$id"),
				changing("volume import", "volume import -i files.tar copy").only(onlyOwnCLI).
					between("$admin volume export --force files >files.tar", "$admin volume rm copy"),
			}),
	}
}

// livePart has a stack of N/10 services whose tasks run.
func livePart() commandPart {
	rows := slices.Concat(
		readings(everyInterface, "stack ps live", "service ps live_s1", "node ps", "ps", "stats --no-stream",
			"network inspect app", "network inspect -v app"),
		[]commandRow{fetching("GET /metrics", "http://127.0.0.1:9747/metrics"), diagnosing("doctor", "doctor", "problem")})
	for _, r := range redeploying("stack deploy that waits", deployWaiting, "live") {
		rows = append(rows, r.only(onlyOwnCLI)) // docker watches each service for 5 s
	}
	for i := range rows {
		rows[i].name = "live: " + rows[i].name
	}
	return commandPart{
		setup:    "deploy live; await running live_ $(grep -c image: live.yml)",
		teardown: "remove live",
		rows:     rows,
	}
}

func changeRows() []commandRow {
	const services, networks = "$(seq -f spare_s%g $((n / 3)))", "$(seq -f spare_n%g $((n / 3)))"
	const removeService = "$admin service rm new; await none docker ps -q"
	return slices.Concat(
		[]commandRow{
			changing("service scale", "service scale -d shop_s1=11").between("", "$admin service scale -d shop_s1=10"),
			changing("service update", "service update -d --no-resolve-image --env-add A=$id shop_s1"),
			changing("secret create", "secret create new secret.txt").between("", "$admin secret rm new"),
			changing("secret rm", "secret rm new").between("$admin secret create new secret.txt", ""),
			changing("network create", "network create -d overlay new").between("", "$admin network rm new"),
			changing("a new service whose task runs", "service create -d --name new"+newService+" sleep 1d").
				between("", "await running new 1; "+removeService),
			deployingNew("a new service with network, secret and config", deployDetached, "one"),
			deployingNew("a new stack of N/3 services", deployDetached, "spare"),
		},
		redeploying("stack deploy shop", deployDetached, "shop"),
		redeploying("stack deploy big", deployDetached, "big"),
		[]commandRow{
			changing("stack rm of N/3 services", "stack rm --detach=true spare").between("deploy spare", "remove spare"),
			changing("service rm of N/3", "service rm "+services).between("deploy spare", "remove spare"),
			changing("network rm of N/3", "network rm "+networks).
				between("deploy spare; $admin service rm "+services, "remove spare"),
		})
}

func farRows() []commandRow {
	rows := slices.Concat(
		readings(everyInterface, "node ls", "service ls", "service ps shop_s1", "service inspect shop_s1",
			"inspect shop_s1", "network ls", "network inspect shop_n1", "stack ls", "stack ps shop", "stack services shop",
			"stack ps big", "stack services big"),
		[]commandRow{
			reading("service inspect of N", "service inspect $(seq -f big_s%g $n)"),
			reading("network inspect of N", "network inspect $(seq -f big_n%g $n)"),
			completing("a service", "service ps shop_", "shop_s1"),
			reading("stack deploy shop --dry-run", deployDetached+" --dry-run -c shop.yml shop").only(onlyOwnCLI),
			deployingNew("a new stack of 10 services", deployDetached, "ten"),
			deployingNew("a new stack of 10 services, 100 secrets", deployDetached, "secrets"),
			changing("stack rm of 10 services", "stack rm --detach=true ten").between("deploy ten", "remove ten"),
		},
		redeploying("stack deploy shop", deployDetached, "shop"))
	for _, r := range redeploying("stack deploy big", deployDetached, "big") {
		rows = append(rows, r.only(onlyOwnCLI)) // docker would need minutes
	}
	for i, r := range rows {
		rows[i] = r.afar()
	}
	return rows
}

// manyTasksParts have one service with many tasks that fit no node.
func manyTasksParts() []commandPart {
	const scaleBack = "$admin service scale -d shop_s2=10"
	const interrupted = 124 // see timeout(1)
	return []commandPart{
		{setup: "$admin service scale -d shop_s2=$((10 * n))", teardown: scaleBack, rows: []commandRow{{
			name: "5 s of waiting for 10 N tasks", through: everyInterface, otherStatus: interrupted,
			command: "timeout -s INT 5 $cli service scale shop_s2=$((10 * n))",
		}}},
		{setup: "$admin service scale -d shop_s2=$((100 * n / 3))", teardown: scaleBack, rows: []commandRow{{
			name: "secret rm beside 100 N/3 more tasks", kind: changesState, through: ownDaemon, baseline: "secret rm",
			command: "$cli secret rm new", before: "$admin secret create new secret.txt",
		}}},
	}
}

// networkParts change the network and the port of running services. Swarm can do neither.
func networkParts() []commandPart {
	updating := func(flag, undo string) commandRow {
		return changing("network update "+flag, "network update "+flag+" app").only(onlyOwnCLI).
			between("", "$admin network update "+undo+" app")
	}
	const start = "$admin service create --name blue -p 8080:80" + webServer + "\n$admin service create --name green" + webServer
	const stop = "$admin service rm blue green; await none docker ps -q"
	return []commandPart{{setup: start, teardown: stop, rows: []commandRow{
		updating("--label-add a=b", "--label-rm a"),
		updating("--opt mtu=1300", "--opt mtu="),
		updating("--encrypted", "--encrypted=false"),
		updating("--internal", "--internal=false"),
		changing("service update --publish-take", "service update --publish-take 8080:80 green").only(onlyOwnCLI).
			between("", "$admin service update --publish-take 8080:80 blue"),
	}}}
}

// firewallParts deploy published ports beside the host's firewall. Swarm's ports would need IPVS, and ignore it.
func firewallParts() []commandPart {
	beside := func(what, file string) commandPart {
		r := deployingNew("firewall: a deploy with 3 ports, beside "+what, deployWaiting, "ports").only(onlyOwnCLI)
		r.baseline = withoutFirewall
		return commandPart{setup: "nft -f " + file, teardown: "nft delete table inet host", rows: []commandRow{r}}
	}
	return []commandPart{
		{rows: []commandRow{deployingNew(withoutFirewall, deployWaiting, "ports").only(onlyOwnCLI)}},
		beside("10,000 rules", "rules.nft"),
		beside("10,000 set entries", "set.nft"),
	}
}

// managerRows load or copy the whole state.
func managerRows() []commandRow {
	const leaveSpare = "swarmnet lab exec --name $lab " + spareNode + " -- swarmnet cluster leave --force"
	return []commandRow{
		{name: "a restart of the manager", kind: restartsDaemon, through: []commandInterface{ownCLI, dockerOnSwarm}},
		{
			name: "a manager joins", kind: changesState, through: onlyOwnCLI, node: spareNode,
			before:  "$admin cluster join-token -q manager >token",
			command: "$cli cluster join --advertise-addr 192.0.2.3 --token $(cat token) 192.0.2.1:4747",
			after:   "await $admin node demote n3; " + leaveSpare + "; await $admin node rm --force n3",
		},
		{
			name: "cluster restore --trial", kind: changesState, through: onlyOwnCLI, node: spareNode,
			before:  "rm -f backup; $admin cluster backup backup",
			command: "$cli cluster restore --trial --advertise-addr 192.0.2.3 backup",
			after:   leaveSpare,
		},
	}
}
