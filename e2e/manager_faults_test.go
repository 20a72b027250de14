package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// fault is something that goes wrong in a cluster of the manager n1 and the workers n2 and n3, and its finding.
type fault struct {
	name   string
	inject func(cluster)
	// object is "KIND NAME". says is a regular expression for "CHECK FOUND fix: FIX".
	object, says string
	// also has the other checks that the object fails in consequence.
	also []string
	// mend follows a cure. If it is nil, the cure's first command is typed.
	mend func(c cluster, cure string)
	// works waits until the user's requests succeed. It may be nil if doctor and the service web show that.
	works func(cluster)
	quick bool // TestE2EDoctorNamesFaults has it
}

// typed returns a function that runs the first command of a cure on its node, with replacements for its placeholders.
func typed(oldNew ...string) func(cluster, string) {
	return func(c cluster, cure string) {
		node := "n1"
		if on := regexp.MustCompile(`^on (n\d): `).FindStringSubmatch(cure); on != nil {
			node = on[1]
		}
		line := regexp.MustCompile("`((swarmnet|iptables|nft|mkdir) [^`]*)`").FindStringSubmatch(cure)
		if line == nil {
			c.t.Fatalf("no command in %q", cure)
		}
		c.sh(node, strings.NewReplacer(oldNew...).Replace(line[1]))
	}
}

// byHand returns a function that follows a cure without a command.
func byHand(node, script string) func(cluster, string) {
	return func(c cluster, _ string) { c.sh(node, script) }
}

// awaitFindings waits until doctor has exactly the findings of the faults, and returns their cures. On the way there,
// it must never blame another object.
func (c cluster) awaitFindings(faults []fault) (cures []string) {
	c.t.Helper()
	labtest.Eventually(c.t, "doctor to name the faults", func() (err error) {
		cures = make([]string, len(faults))
		var texts []string
		for _, v := range c.faults("n1") {
			object, text := strings.TrimSpace(v.Kind+" "+v.Object), v.Check+" "+v.Found+" fix: "+v.Cure
			texts = append(texts, object+": "+text)
			switch i := slices.IndexFunc(faults, func(f fault) bool { return f.object == object }); {
			case i < 0:
				c.t.Fatalf("a false finding for %s: %s", object, text)
			case regexp.MustCompile("^"+faults[i].says).MatchString(text) && cures[i] == "":
				cures[i] = v.Cure
			case !slices.Contains(faults[i].also, v.Check):
				err = errors.Join(err, fmt.Errorf("not expected for %s: %s", object, text))
			}
		}
		if i := slices.Index(cures, ""); i >= 0 {
			err = errors.Join(err, fmt.Errorf("%s lacks %q", faults[i].object, faults[i].says))
		}
		if err == nil {
			c.t.Log(strings.Join(texts, "\n"))
		}
		return err
	})
	return cures
}

// injectAndMend gives a healthy cluster some faults at once, and follows doctor's cures.
func injectAndMend(t *testing.T, faults ...fault) {
	testenv.NeedsPrograms(t, "iptables", "nft")
	c := managerWithWorkers(t, 2)
	c.sh("n1", `swarmnet network create -d overlay app
		swarmnet service create --name web --mode global --network app -p 8080:80 -- swarmnet whoami`)
	c.healthy("n1")
	for _, f := range faults {
		f.inject(c)
	}
	for i, cure := range c.awaitFindings(faults) {
		if faults[i].mend == nil {
			faults[i].mend = typed()
		}
		faults[i].mend(c, cure)
	}
	for _, f := range faults {
		if f.works != nil {
			f.works(c)
		}
	}
	c.healthy("n1")
	labtest.Eventually(t, "all tasks to answer through n3", func() error {
		return answeredBy(c.must(lab.Outside, "probe", "ask", "--count", "30", web("n3")), 3)
	})
}

// TestE2EDoctorNamesEachFault gives each fault a cluster of its own.
func TestE2EDoctorNamesEachFault(t *testing.T) {
	slow(t)
	for _, f := range slices.Concat(serviceFaults(), workerFaults()) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			injectAndMend(t, f)
		})
	}
}

func TestE2EDoctorNamesFaults(t *testing.T) {
	slow(t)
	lengthy := func(f fault) bool { return !f.quick }
	t.Run("services at once", func(t *testing.T) {
		t.Parallel()
		injectAndMend(t, slices.DeleteFunc(serviceFaults(), lengthy)...)
	})
	for _, f := range slices.DeleteFunc(workerFaults(), lengthy) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			injectAndMend(t, f)
		})
	}
}

// The errors of containerd lead to the same cures as those of the host's programs.
func TestContainersHaveTheirFaultsNamed(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	of := func(name, args, says string, mend func(cluster, string)) fault {
		return fault{object: "service " + name, says: says, mend: mend,
			inject: func(c cluster) {
				if name == "image" {
					c.withWhoami("n2")
					c.awaitContainerd("n2")
				}
				c.sh("n1", "swarmnet service create -d --dns 192.0.2.254 --restart-delay 2s "+
					"--update-monitor 10ms --name "+name+" "+args)
			},
			works: func(c cluster) { c.awaitRunning(name, 1) },
		}
	}
	image := "--no-resolve-image --image " + whoamiImage
	injectAndMend(t,
		of("image", "--no-resolve-image --pull never --image localhost/nosuch:1", `start .*nosuch.* fix: .*--image`,
			typed("IMAGE", whoamiImage)),
		of("user", "--user nosuch "+image, `start .* fix: .*--user`, typed("USER", "0")),
		of("command", image+" -- nosuch", `start .*not found.* -- COMMAND`, typed("COMMAND", "sleep 1000")),
		of("bind", "--mount type=bind,src=/run/data,dst=/mnt "+image, `start .*mkdir -p /run/data`,
			func(c cluster, cure string) { typed()(c, "on n2: "+cure) }),
		of("port", "-p 8081:81 "+image, `listen .* listens on \S+:80/tcp`, nil),
		of("sick", "--health-cmd 'echo no response; false' --health-interval 200ms "+image,
			`health .*status 1; its last output: "no response"`, typed("COMMAND", "true")),
		of("crash", image+" -- sh -c 'echo bye; exit 2'", `crash .*status 2; its last output: "bye"`,
			byHand("n1", "swarmnet service update crash -- sleep 1000")))
}
