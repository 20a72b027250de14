package main

import (
	"regexp"
	"strings"
	"testing"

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
