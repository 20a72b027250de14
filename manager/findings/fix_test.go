package findings

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestEveryCauseHasAFix(t *testing.T) {
	source, err := os.ReadFile("../../model/cause.go")
	faults, _, _ := strings.Cut(string(source), "// These codes describe progress")
	codes := regexp.MustCompile(`CauseCode = "(.*?)"`).FindAllStringSubmatch(faults, -1)
	if err != nil || len(codes) < 20 {
		t.Fatalf("%d codes found: %v", len(codes), err)
	}
	in := probed(t, 1, nil)
	task := &model.Task{Node: nodeID(0)}
	task.Spec.Mounts = []model.Mount{{Type: model.MountBind, Source: "subject"}}
	for _, code := range codes {
		why := model.Cause{Code: model.CauseCode(code[1]), Subject: "subject", Advice: "advice"}
		if in.fix(model.Service{}, task, why) == "" {
			t.Errorf("fix.go has no fix for the cause %s", why.Code)
		}
	}
}
