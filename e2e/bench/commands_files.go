package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const (
	filesPerService = 50
	firewallEntries = 10_000
)

// fill writes the files that the rows use, and creates the objects that all rows have beside them.
func (l *commandLab) fill() {
	files := map[string]string{
		"secret.txt":  strings.Repeat("x", 200),
		"big.yml":     pendingStack(l.size, 1),
		"shop.yml":    pendingStack(3, 1),
		"spare.yml":   pendingStack(l.size/3, 1),
		"one.yml":     pendingStack(1, 1),
		"ten.yml":     pendingStack(10, 1),
		"secrets.yml": pendingStack(10, 10),
		"live.yml":    runningStack(max(1, l.size/10), false),
		"ports.yml":   runningStack(3, true),
		"rules.nft":   hostFirewall("", "ip saddr "+strings.Join(bannedClients(), " drop\nip saddr ")+" drop"),
		"set.nft": hostFirewall("set banned { type ipv4_addr; elements = { "+strings.Join(bannedClients(), ",\n")+" } }",
			"ip saddr @banned drop"),
	}
	for i := range filesPerService * l.size {
		files[fmt.Sprintf("files/d%d/f%d", i/100, i)] = strings.Repeat("x", 500)
	}
	for name, text := range files {
		path := filepath.Join(l.Dir(), name)
		l.fail(os.MkdirAll(filepath.Dir(path), 0o755))
		l.fail(os.WriteFile(path, []byte(text), 0o644))
	}
	for _, side := range []commandInterface{ownCLI, dockerOnSwarm} {
		l.prepare(side, "deploy shop; deploy big; for i in $(seq $n); do $admin volume create v$i; done")
	}
}

// pendingStack returns a stack file whose tasks fit no node, so that a large one needs no containers. Each service has
// its own network, config and secrets.
func pendingStack(services, secretsEach int) string {
	var specs, networks, secrets, configs strings.Builder
	for i := 1; i <= services; i++ {
		var own []string
		for range secretsEach {
			name := fmt.Sprint("k", (i-1)*secretsEach+len(own)+1)
			own = append(own, name)
			fmt.Fprintf(&secrets, "  %s: {file: secret.txt}\n", name)
		}
		fmt.Fprintf(&networks, "  n%d: {}\n", i)
		fmt.Fprintf(&configs, "  c%d: {file: secret.txt}\n", i)
		fmt.Fprintf(&specs, `  s%d:
    image: %s
    command: [sleep, 1d]
    networks: [n%[1]d]
    configs: [c%[1]d]
    secrets: [%[3]s]
    deploy: {replicas: 10, endpoint_mode: dnsrr, placement: {constraints: [node.labels.none==1]}}
    environment:
`, i, sleepImage, strings.Join(own, ", "))
		for setting := range 10 {
			fmt.Fprintf(&specs, "      SETTING_%d: value-%d-%[1]d\n", setting, i)
		}
	}
	return fmt.Sprintf("version: '3.8'\nservices:\n%snetworks:\n%ssecrets:\n%sconfigs:\n%s",
		&specs, &networks, &secrets, &configs)
}

// runningStack returns a stack file with web servers on the network app.
func runningStack(services int, publishes bool) string {
	var file strings.Builder
	file.WriteString("version: '3.8'\nnetworks: {app: {external: true}}\nservices:\n")
	for i := 1; i <= services; i++ {
		fmt.Fprintf(&file, `  s%d:
    image: %s
    command: [httpd, -f]
    stop_signal: SIGKILL
    networks: [app]
    environment: {SETTING_0: value-%[1]d-0}
`, i, sleepImage)
		if publishes {
			fmt.Fprintf(&file, "    ports: ['%d:80']\n", 8000+i)
		} else {
			file.WriteString("    deploy: {endpoint_mode: dnsrr}\n") // for a virtual IP, Swarm needs IPVS
		}
	}
	return file.String()
}

// bannedClients returns addresses from the range for benchmarks (RFC 2544). No two are adjacent, so nft cannot merge them.
func bannedClients() (addresses []string) {
	for i := range firewallEntries {
		addresses = append(addresses, fmt.Sprintf("198.18.%d.%d", i/100, 2*(i%100)+1))
	}
	return addresses
}

// hostFirewall returns the input of nft for the table "host", which filters incoming traffic.
func hostFirewall(sets, rules string) string {
	return fmt.Sprintf("table inet host {\n%s\nchain input {\ntype filter hook input priority 0\n%s\n}\n}\n", sets, rules)
}
