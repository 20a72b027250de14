package e2e

import (
	"flag"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// mission has a cluster test for each main feature. `make test` and a plain `go test` run only these tests.
// `make e2e` runs all quick tests.
var mission = []func(*testing.T){
	// Managers replicate the state.
	TestE2EManagerKilledAmidWrites,
	TestE2ENodeDies,
	TestE2ETrialOfABackupDisturbsNobody,
	// Agents program overlays and the routing mesh, and gossip spreads the endpoints.
	TestE2ENamesAndVIP,
	TestE2EPublishedPort,
	TestE2EUDP,
	TestE2EIPVSRepaired,
	TestE2ERepairedAfterReboot,
	TestE2EEncryptedNetwork,
	TestE2EPolicyOnEveryWay,
	// Services and containers run.
	TestE2EStartFirstAnswersThroughout,
	TestE2EStackGetsASubnet,
	TestE2ESandboxesOutliveDaemon,
	TestE2ECNIPluginIsCalled,
	// People and programs operate the cluster.
	TestE2ERolesAndAuditLog,
	TestE2EDockerAPI,
	TestE2EClusterOnLoopback,
	TestE2ETraceFromAnyTask,
}

// selectMission runs the tests of mission at their quick size, unless -run selects others.
func selectMission() error {
	flag.Parse()
	if testenv.Selected() {
		return nil
	}
	var names []string
	for _, test := range mission {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, qualified[strings.LastIndexByte(qualified, '.')+1:])
	}
	if err := flag.Set("test.short", "true"); err != nil {
		return err
	}
	return flag.Set("test.run", "^("+strings.Join(names, "|")+")$")
}
