package main

import (
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// The descriptors of the Go code have no comments, so this test covers only the layout.
func TestControlHasTheFirstPageAndEachTypeOneSection(t *testing.T) {
	control, others := reference(protoregistry.GlobalFiles, "api.md")
	if !strings.HasPrefix(control, "\n## Service Control\n") || strings.Count(control, "\n## Service ") != 1 {
		t.Error("expected Control as the only service of the first page")
	}
	link := regexp.MustCompile(`\[([\w.]+)\]\((api\.md)?#`)
	for _, page := range []string{control, others} {
		for _, m := range link.FindAllStringSubmatch(page, -1) {
			heading, target := "\n### "+m[1]+"\n", page
			if m[2] != "" {
				target = control
			}
			if !strings.Contains(target, heading) || strings.Count(control+others, heading) != 1 {
				t.Errorf("expected one section for %s, on the page that the link names", m[1])
			}
		}
	}
}

func TestEachFieldIsInItsSection(t *testing.T) {
	control, others := reference(protoregistry.GlobalFiles, "api.md")
	for _, section := range strings.Split(control+others, "\n### ")[1:] {
		name, _, _ := strings.Cut(section, "\n")
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("swarmnet.v1." + name))
		if err != nil {
			t.Fatal(err)
		}
		if m, ok := d.(protoreflect.MessageDescriptor); ok {
			for i := range m.Fields().Len() {
				if f := m.Fields().Get(i); !strings.Contains(section, "`"+string(f.Name())+"`") {
					t.Errorf("%s is missing", f.FullName())
				}
			}
		}
	}
}

func TestRestates(t *testing.T) {
	for _, c := range []struct {
		message, field, comment string
		want                    bool
	}{
		{"Network", "id", "Network id.", true},
		{"ServiceProblem", "node_name", "Name of the node.", true},
		{"CreateNetworkRequest", "spec", "Settings of the network.", true},
		{"Endpoint", "network", "Network id.", false},
		{"PendingManager", "name", "Name of the node.", false},
		{"SignalSandboxRequest", "ref", "Reference to the sandbox or task.", false},
	} {
		if got := restates(c.comment, c.field, c.message); got != c.want {
			t.Errorf("%s.%s, %q: got %v", c.message, c.field, c.comment, got)
		}
	}
}

func TestTablesHaveAtLeastThreeRows(t *testing.T) {
	entries := []entry{{"a", "bool", "A."}, {"b", "bool", "B."}, {"c", "bool", "C."}}
	for n, want := range []string{
		"",
		"\n- a (bool): A.\n",
		"\n- a (bool): A.\n- b (bool): B.\n",
		"\nheader\n| a | bool | A. |\n| b | bool | B. |\n| c | bool | C. |\n",
	} {
		var p page
		if p.describeEntries(entries[:n], "header\n"); p.String() != want {
			t.Errorf("%d entries: got %q", n, p.String())
		}
	}
}

func TestWrapBeginsNoList(t *testing.T) {
	long := strings.Repeat("x", 111)
	if got, want := wrap(long+" Default 1. More.", "  "), long+"\n  Default 1. More.\n"; got != want {
		t.Errorf("got %q", got)
	}
}
