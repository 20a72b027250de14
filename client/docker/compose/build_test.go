package compose_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
)

func TestBuilds(t *testing.T) {
	composetest.Run(t, "testdata/builds.txt", func(t *testing.T, d *datadriven.TestData, c composetest.Case) string {
		c.Options.Build = d.Cmd == "build"
		doc, s, err := c.Read()
		text := problems(doc, err)
		if err != nil {
			return text
		}
		checkPrinted(t, c, doc, s)
		for _, v := range s.Services {
			text += fmt.Sprintln("image", v.Spec.Task.Image())
			if v.Build == nil {
				continue
			}
			for _, line := range beyond(fields(*v.Build), nil) {
				text += "  " + line + "\n"
			}
		}
		for _, v := range s.Secrets {
			text += fmt.Sprintln("secret", v.Name)
		}
		return text
	})
}
