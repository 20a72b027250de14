package swarmnet

import (
	"strings"
)

// OrFrom returns the cause if it is set, and otherwise derives it from its message. Versions and clusters below
// CauseLevel have only the message. This is the one function that reads our own words, so these are theirs for ever.
func (c Cause) OrFrom(text string) Cause {
	if c.Code != "" || !strings.Contains(text, " ") {
		return c
	}
	if text == "node restarted" { // the replicated state depends on this exact match
		return CauseNodeRestarted.Of("")
	}
	for _, s := range oldPrefixes {
		if rest, ok := strings.CutPrefix(text, s.words); ok {
			return s.code.Of(rest)
		}
	}
	if slot, rest, _ := strings.Cut(text, " "); strings.HasPrefix(rest, "waits for ") {
		_, advice, _ := strings.Cut(rest, "): ")
		return Cause{Code: CauseAwaitsNode, Subject: slot, Advice: advice}
	}
	if _, advice, ok := strings.Cut(text, "no free address: "); ok {
		return Cause{Code: CauseNetworkFull, Advice: advice}
	}
	var details []string
	for _, s := range oldPhrases {
		switch _, rest, ok := strings.Cut(text, s.words); {
		case ok && c.Code == "":
			c = s.code.Of(rest[:strings.IndexAny(rest+" ", " =:")])
		case ok:
			details = append(details, string(s.code))
		}
	}
	if c.Code == CauseNoNode || c.Code == CauseNotExecutable {
		c.Subject = strings.Join(details, " ")
	}
	return c
}

var oldPrefixes, oldPhrases = []oldWords{
	{"exit status ", CauseExited}, {"out of memory", CauseOutOfMemory}, {"unhealthy: ", CauseUnhealthy},
	{"ready to start", CausePrepared}, {"its image is missing", CauseImage}, {"pulling its image", CausePulling},
	{"the job has failed: ", CauseJobFailed}, {"rebalance in progress", CauseRebalancing},
	{"waiting for the addresses of the task before it", CausePassing}, {"fenced: ", CauseFenced},
}, []oldWords{
	{"waiting for writer ", CauseSecondWriter},
	{"no suitable node", CauseNoNode}, {"command not found", CauseNotFound},
	{"command cannot be run", CauseNotExecutable}, {"containerd does not answer", CauseContainerd},
	{"mount source ", CauseMount}, {"sysctl ", CauseSysctl}, {"ulimit ", CauseUlimit}, {` user "`, CauseUser},
	{` group "`, CauseUser}, {"its directory ", CauseWorkdir}, {"memory left to reserve", CauseNoMemory},
	{"CPU left to reserve", CauseNoCPU}, {"as one node may have", CauseMaxPerNode}, {"host port", CauseHostPort},
	{"no containerd", CauseNoContainerd}, {"cannot limit", CauseNoLimits}, {"too old", CauseOldNode},
	{"does not run: start it", CauseNotRunning},
}

type oldWords struct {
	words string
	code  CauseCode
}
