// Package archtest checks the import rules of ARCHITECTURE.md. A failure gives the reason of the rule.
package archtest

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/swarmnet/swarmnet"

// pure lists the pure packages.
var pure = strings.Fields(`
	model ipam agent/desired agent/local agent/logscan/errorline client/backends
	manager/agenda manager/allocator manager/findings manager/orchestrator manager/planner manager/scheduler
	manager/state manager/volumeplacement
	doctor doctor/egress doctor/endpointlist doctor/flows doctor/pressure doctor/synprobe doctor/trace
	ingress ingress/affinity ingress/firewall ingress/floating
	overlay overlay/changes overlay/dns/dnsnames overlay/dns/records overlay/driver overlay/gossip
	overlay/gossip/tables overlay/outbound overlay/pathmtu overlay/policy overlay/tally
	internal/auth/certlife internal/spec/buildx internal/spec/containerid internal/spec/limits
	internal/spec/ownlabels internal/spec/petname internal/spec/portranges internal/spec/privateports internal/spec/redact
	internal/spec/protections internal/spec/refs internal/spec/release internal/spec/underlay
	internal/storage/binds internal/storage/volumename internal/storage/writers
	internal/util/inet internal/util/ordered internal/util/spelling internal/version
`)

// notPure lists the imports that are forbidden in pure packages, with the reasons.
var notPure = map[string]string{
	"google.golang.org/grpc":         "a pure package speaks to nobody",
	"go.etcd.io/raft":                "the state does not know how it is replicated",
	"github.com/hashicorp":           "tables do not know what carries them",
	"github.com/vishvananda/netlink": "computing what the kernel should be is apart from the kernel",
	"github.com/google/nftables":     "computing what the kernel should be is apart from the kernel",
	"github.com/miekg/dns":           "records do not know the wire",
	"golang.org/x/sys":               "a pure package makes no system calls",
	"os":                             "a pure package does no I/O",
	"log":                            "a pure package returns errors; only loops log",
	"net/http":                       "a pure package speaks to nobody",
	"syscall":                        "a pure package makes no system calls",
}

// rules are the other import rules: a package, the packages that may import it, and the reason.
var rules = []struct {
	from, imports string
	except        []string
	why           string
}{
	{"", "github.com/vishvananda/netlink", []string{"internal/linux/nl"},
		"internal/linux/nl is the only importer of vishvananda/netlink: batching and retries live there"},
	{"", "github.com/cilium/ebpf", []string{"ingress/flowcache"}, "only the flow cache loads eBPF"},
	{"", "github.com/hashicorp/memberlist", []string{"overlay/gossip/member"}, "memberlist is one adapter of the gossip tables"},
	{"", "github.com/containerd", []string{"agent/executor/containerd"}, "one package talks to containerd"},
	{"", "github.com/containernetworking/cni", []string{"overlay/driver/cni", "client/plugins/cniplugin", "internal/testing/cnitest"}, "overlay/driver/cni alone calls CNI plugins, and client/plugins/cniplugin is one"},
	{"", "go.etcd.io/raft/v3", []string{"manager/raftnode"}, "raftnode alone knows raft"},
	{"manager/raftnode", module + "/manager/state", nil, "raftnode knows nothing of what it replicates"},
	{"", "github.com/spf13/cobra", []string{"cmd", "internal/lab"},
		"only the command line parses a command line"},
}

// networkLibraries access the kernel's network.
var networkLibraries = []string{
	module + "/internal/linux/nl", module + "/internal/linux/nft", module + "/internal/linux/netns",
	"github.com/google/nftables", "github.com/moby/ipvs", "github.com/vishvananda/netns", "github.com/mdlayher/netlink",
}

// networkUsers lists the packages that use these libraries, except for packages called kernel and the packages below
// the listed ones.
var networkUsers = map[string]string{
	"agent":                       "sends name queries from inside sandboxes",
	"agent/outloop":               "probes and chooses the paths inside the tunnel",
	"agent/flowloop":              "keeps the tables that count connections",
	"agent/kernelwatch":           "follows the kernel's events",
	"agent/sandbox":               "makes the sandboxes",
	"agent/executor/process":      "starts workloads in their sandbox",
	"agent/executor/containerd":   "enters the mount namespaces of containers",
	"overlay/driver/cni":          "hands sandboxes to the plugins",
	"client/plugins/cniplugin":    "checks a container's interface",
	"internal/lab":                "makes the namespaces and links of its nodes",
	"agent/sandbox/killswitch":    "keeps the traffic of sidecars in their owner's tunnel",
	"ingress/flowcache":           "attaches the programs of the fast path",
	"ingress/tcpreset":            "finds the connections to a dead task",
	"internal/linux/hostlinks":    "reads the roles of a host's interfaces",
	"internal/linux/ipvs":         "wraps IPVS",
	"internal/linux/ipset":        "reads ipsets",
	"e2e/bench":                   "makes networks by hand to compare with",
	"internal/linux/nl":           "wraps rtnetlink and conntrack",
	"internal/linux/hostport":     "lists the sockets of a namespace, and changes nothing",
	"overlay/dns/redirect":        "leads the queries of a sandbox to its resolver",
	"internal/linux/nft":          "wraps nftables",
	"internal/testing/kerneltest": "makes namespaces for tests",
	"internal/testing/cnitest":    "is a plugin for tests",
}

// namespaceCalls are only allowed in internal/linux/netns. Packages that start processes in namespaces use SysProcAttr
// instead.
var namespaceCalls = map[string]bool{"Setns": true, "Unshare": true}

type pkg struct {
	ImportPath string
	Name       string
	Dir        string
	GoFiles    []string
	Imports    []string

	TestGoFiles, XTestGoFiles []string
}

func (p pkg) rel() string { return strings.TrimPrefix(p.ImportPath, module+"/") }

func TestImports(t *testing.T) {
	pkgs := list(t)
	isPure := map[string]bool{}
	for _, p := range pure {
		isPure[module+"/"+p] = true
	}
	for _, p := range pkgs {
		for _, imp := range p.Imports {
			for _, r := range rules {
				if within(p.rel(), r.from) && pathWithin(imp, r.imports) && !slices.ContainsFunc(r.except, func(e string) bool { return within(p.rel(), e) }) {
					t.Errorf("%s imports %s: %s", p.rel(), imp, r.why)
				}
			}
			if !isPure[p.ImportPath] {
				continue
			}
			for bad, why := range notPure {
				if pathWithin(imp, bad) {
					t.Errorf("%s is pure and imports %s: %s", p.rel(), imp, why)
				}
			}
			if pathWithin(imp, module) && !isPure[imp] && !pathWithin(imp, module+"/proto") {
				t.Errorf("%s is pure and imports %s, which is not", p.rel(), imp)
			}
		}
	}
}

// TestNetworkUsers checks that only the listed packages use a library for the kernel's network, and that each of
// them does.
func TestNetworkUsers(t *testing.T) {
	for _, p := range list(t) {
		i := slices.IndexFunc(p.Imports, func(imp string) bool {
			return slices.ContainsFunc(networkLibraries, func(l string) bool { return pathWithin(imp, l) })
		})
		_, listed := networkUsers[p.rel()]
		switch kernel := slices.Contains(strings.Split(p.rel(), "/"), "kernel"); {
		case i >= 0 && !listed && !kernel:
			t.Errorf("%s imports %s: only packages called kernel and those in networkUsers touch the kernel's network", p.rel(), p.Imports[i])
		case i < 0 && listed:
			t.Errorf("%s does not touch the kernel's network any more: take it out of networkUsers", p.rel())
		}
	}
}

func TestCalls(t *testing.T) {
	clock := map[string]bool{"Now": true, "Since": true, "Until": true, "Sleep": true, "After": true, "AfterFunc": true, "NewTimer": true, "NewTicker": true, "Tick": true}
	for _, p := range list(t) {
		pureHere := slices.Contains(pure, p.rel())
		for _, name := range p.GoFiles {
			fset := token.NewFileSet()
			file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(file, func(n ast.Node) bool {
				sel, ok := n.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				x, ok := sel.X.(*ast.Ident)
				if !ok {
					return true
				}
				at := fset.Position(n.Pos())
				entersNamespace := slices.Contains([]string{"unix", "syscall", "netns"}, x.Name) &&
					namespaceCalls[sel.Sel.Name]
				switch {
				case pureHere && x.Name == "time" && clock[sel.Sel.Name]:
					t.Errorf("%s: a pure package takes the time as an argument", at)
				case x.Name == "os" && sel.Sel.Name == "Exit" && p.Name != "main":
					t.Errorf("%s: only main ends the process", at)
				case entersNamespace && p.rel() != "internal/linux/netns":
					t.Errorf("%s: only internal/linux/netns changes a thread's namespaces", at)
				case x.Name == "log" && strings.HasPrefix(sel.Sel.Name, "Fatal"):
					t.Errorf("%s: only main ends the process", at)
				}
				return true
			})
		}
	}
}

// Many packages are called kernel, so a reader must see from the alias which one a call means.
func TestPackagesCalledKernelHaveOneAlias(t *testing.T) {
	for _, p := range list(t) {
		for _, name := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
			name = filepath.Join(p.Dir, name)
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, spec := range file.Imports {
				imported := strings.Trim(spec.Path.Value, `"`)
				parent, isKernel := strings.CutSuffix(imported, "/kernel")
				if !isKernel || imported == p.ImportPath { // a package's own tests need no alias
					continue
				}
				if want := path.Base(parent) + "kernel"; spec.Name == nil || spec.Name.Name != want {
					t.Errorf("%s: import %s as %s", name, imported, want)
				}
			}
		}
	}
}

// within reports whether the package path rel is dir or below it. Every package is below "".
func within(rel, dir string) bool {
	return dir == "" || rel == dir || strings.HasPrefix(rel, dir+"/")
}

func pathWithin(imp, root string) bool { return imp == root || strings.HasPrefix(imp, root+"/") }

func list(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Name,Dir,GoFiles,TestGoFiles,XTestGoFiles,Imports", "./...")
	cmd.Dir = "../../.." // a pattern with the module's path would download the go.mod of every indirect dependency
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var pkgs []pkg
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p pkg
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	if len(pkgs) < 5 {
		t.Fatalf("go list found only %d packages", len(pkgs))
	}
	return pkgs
}
