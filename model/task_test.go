package model

import (
	"testing"
)

func TestUnsetFieldsOfACheckComeFromTheImage(t *testing.T) {
	own := HealthCheck{Interval: 30, Timeout: 30, Retries: 3, Defaults: CheckDefaults{Interval: 30, Retries: 3}}
	h := own.WithImage(ImageCheck{Interval: 1, Timeout: 2, StartPeriod: 4})
	if h.Interval != 1 || h.Timeout != 30 || h.Retries != 3 || h.StartPeriod != 4 {
		t.Errorf("got %+v", h)
	}
	old := TaskSpec{Health: &HealthCheck{Interval: 30, Timeout: 30, Retries: 3}}
	if !(TaskSpec{Health: &own}).OnlyAddsCheckDefaults(old) || (TaskSpec{Health: &h}).OnlyAddsCheckDefaults(old) {
		t.Error("the defaults are not told from other changes")
	}
}

// The messages are those of 3bb1ba2.
func TestCausesOfOlderVersions(t *testing.T) {
	const release = "`swarmnet service release db.1` lets it start elsewhere"
	for text, want := range map[string]Cause{
		"running":                                 {},
		"node restarted":                          {Code: CauseNodeRestarted},
		"unhealthy: command not found":            CauseUnhealthy.Of("command not found"),
		"the job has failed: exit status 3":       CauseJobFailed.Of("exit status 3"),
		"command not found: nginx":                {Code: CauseNotFound},
		"command cannot be run: its directory /a": CauseNotExecutable.Of("workdir"),
		"mount source /srv/a on this node: gone":  CauseMount.Of("/srv/a"),
		"the kernel refuses sysctl net.a=1: no":   CauseSysctl.Of("net.a"),
		"network a has no free address: add one":  {Code: CauseNetworkFull, Advice: "add one"},

		"db.1 waits for node n2 (it is down): " + release: {CauseAwaitsNode, "db.1", release},

		"no suitable node (1 node: host port 80:80/tcp is taken; " +
			"2 nodes: it has too little CPU left to reserve)": CauseNoNode.Of("cpu-reserved host-port-taken"),
	} {
		if got := (Cause{}).OrFrom(text); got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
		if sent := CauseUser.Of(""); sent.OrFrom(text) != sent {
			t.Errorf("%s: the message overrides a code", text)
		}
	}
}
