package cli

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
)

// Each wrong command line gives one line on stderr and status 2, without connecting to a daemon.
func TestWrongUsage(t *testing.T) {
	t.Setenv("SWARMNET_HOST", "unix:///nonexistent/swarmnet.sock")
	for args, want := range map[string]string{
		"nod":                               `did you mean "node"?`,
		"network craete x":                  `did you mean "create"?`,
		"zzz":                               "`swarmnet --help` lists them",
		"node ls --fromat json":             "did you mean --format?",
		"node ls --zzz":                     "`swarmnet node ls --help` lists them",
		"node ls extra":                     "takes no arguments: 1 given",
		"node ls --filter x":                "expected KEY=VALUE",
		"node ls --filter x=1":              "availability, id, label, membership",
		"node ls --format {{.ID":            "unclosed action",
		"service create --replicas -1 -- x": "expected a whole number",
		"service create --replicas 1 --mode global -- x": "--replicas requires a replicated service",
		"service create --health-retries 2 -- x":         "requires --health-cmd, --health-tcp",
		"service create --update-order up -- x":          `"up" is not an update order`,
		"service create --env NOT_SET_ANYWHERE -- x":     "no such variable",
		"service create --network a --network a -- x":    "given twice",
		"service scale web=1 web=2":                      "given twice",
		"service update web x":                           "goes after --",
		"cluster join 192.0.2.1":                         "--token is missing",
		"cluster join --token t :4747":                   "HOST:PORT",
		"service create --stop-signal nope -- x":         `"nope" is not a signal`,
		"cluster init --availability away":               `"away" is not an availability`,
		"cluster init --node-down-after -1s":             "a duration above 0",
		"cluster join --token t --token-file f n1":       "are mutually exclusive",
		"cluster join --token-file /dev/null n1":         "/dev/null is empty: expected the output of",
		"cluster join-token --uses 0 worker":             "above 0",
		"cluster join-token --expires -1h worker":        "above 0",
		"cluster join-token --uses 1 --rotate worker":    "choose one",
		"cluster join-token boss":                        `"boss" is not a role`,
		"network prune":                                  "use --force",
		"daemon --log-level loud":                        "debug, info, warn, error",
		"--host nowhere node ls":                         "needs an admin certificate",
		"--host unix://relative node ls":                 "an absolute path",
		"lab up --managers 0":                            "at least one manager",
		"lab exec n1":                                    "needs NODE CMD",
	} {
		var out, errs bytes.Buffer
		code := Run(t.Context(), strings.Fields(args), strings.NewReader(""), &out, &errs)
		if code != 2 || !strings.HasPrefix(errs.String(), "Error: ") || strings.Count(errs.String(), "\n") != 1 || !strings.Contains(errs.String(), want) || out.Len() > 0 {
			t.Errorf("swarmnet %s: status %d, %q %q; want status 2 and %q", args, code, errs.String(), out.String(), want)
		}
	}
}

// -h of run takes a hostname. Without one it shows the help.
func TestRunBareH(t *testing.T) {
	var out bytes.Buffer
	code := Run(t.Context(), []string{"run", "-h"}, nil, &out, &out)
	if code != 0 || !strings.Contains(out.String(), "-h, --hostname") {
		t.Errorf("status %d: %s", code, &out)
	}
}

func TestNoDaemon(t *testing.T) {
	var out, errs bytes.Buffer
	code := Run(t.Context(), []string{"--host", "unix:///nonexistent/s.sock", "node", "ls"}, nil, &out, &errs)
	if want := "Error: cannot reach the daemon at /nonexistent/s.sock: is it running? start it with `swarmnet daemon`\n"; code != 1 || errs.String() != want {
		t.Errorf("status %d, %q", code, errs.String())
	}
}

func TestReport(t *testing.T) {
	for _, c := range []struct {
		err  error
		code int
		text string
	}{
		{nil, 0, ""},
		{errors.New("a"), 1, "Error: a\n"},
		{errors.Join(errors.New("a"), errors.New("b")), 1, "Error: a; b\n"},
		{usagef("a"), 2, "Error: a\n"},
		{exitStatus(7), 7, ""},
		{exitError{errors.New("a"), 125}, 125, "Error: a\n"},
		{status.Error(codes.NotFound, "no network x"), 1, "Error: no network x\n"},
		{status.Error(codes.Canceled, "context canceled"), 1, "Error: interrupted\n"},
		{errors.New("ci has the role read-only, and Local/Logs needs the role operator"), 1,
			"Error: ci has the role read-only, and `logs` needs the role operator\n"},
	} {
		var b bytes.Buffer
		if code := report(&b, &cobra.Command{Use: "logs"}, c.err); code != c.code || b.String() != c.text {
			t.Errorf("%v: %d %q, want %d %q", c.err, code, b.String(), c.code, c.text)
		}
	}
}

func TestFormats(t *testing.T) {
	type row struct{ ID, Name string }
	list := func(context.Context, listFlags) ([]row, error) {
		return []row{{"1", "a"}, {"2", "b"}, {"3", "a"}}, nil
	}
	for args, want := range map[string]string{
		"":                                   "ID        NAME\n1         a\n2         b\n3         a\n",
		"--format json":                      "{\"ID\":\"1\",\"Name\":\"a\"}\n{\"ID\":\"2\",\"Name\":\"b\"}\n{\"ID\":\"3\",\"Name\":\"a\"}\n",
		"--format {{.Name}}:{{upper~.Name}}": "a:A\nb:B\na:A\n",
		`--format table~{{.Name}}\t{{.ID}}`:  "NAME      ID\na         1\nb         2\na         3\n",
		"-q":                                 "1\n2\n3\n",
		"-q --filter name=a":                 "1\n3\n",
		"-q --filter name=a --filter name=b": "1\n2\n3\n",
		"-q --filter name=a --filter id=3":   "3\n",
		"-q --filter name=c":                 "",
	} {
		var out bytes.Buffer
		cmd := lsCmd(&app{stdout: &out}, lister[row, row]{
			columns: []column[row]{{"ID", "ID"}, {"NAME", "Name"}},
			quiet:   func(r row) string { return r.ID }, list: list, row: func(r row, _ bool) row { return r },
			filters: filter.Table[row]{"name": filter.Equal(func(r row) string { return r.Name }), "id": filter.Equal(func(r row) string { return r.ID })},
		})
		fields := strings.Fields(args)
		for i := range fields {
			fields[i] = strings.ReplaceAll(fields[i], "~", " ")
		}
		cmd.SetArgs(fields)
		if err := cmd.ExecuteContext(t.Context()); err != nil || out.String() != want {
			t.Errorf("%s: %v %q, want %q", args, err, out.String(), want)
		}
	}
}

func TestText(t *testing.T) {
	if ordered.NaturalKey("n2") >= ordered.NaturalKey("n10") {
		t.Error("n2 sorts after n10")
	}
	now := time.Unix(1e6, 0)
	for d, want := range map[time.Duration]string{0: "less than a second ago", time.Second: "1 second ago", 90 * time.Second: "1 minute ago", 47 * time.Hour: "47 hours ago", 72 * time.Hour: "3 days ago"} {
		if got := ago(now.Add(-d), now); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"a", "", 1}, {"kitten", "sitting", 3}, {"replicas", "replicsa", 2}} {
		if got := spelling.Distance(c.a, c.b); got != c.want {
			t.Errorf("distance of %q and %q: %d, want %d", c.a, c.b, got, c.want)
		}
	}
}
