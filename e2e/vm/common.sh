# The beginning of each script for the guest. The programs lie beside it.
set -e
export SWARMNET_REQUIRE_KERNEL=all SWARMNET_TEST_WAIT=3m SWARMNET_SKIPS_IDLE_TIME=1
export SWARMNET_BIN=/test/swarmnet SWARMNET_SLOW=3 SWARMNET_OWN_MACHINE=1

RUN=$(cat wanted)

# run PACKAGE TESTS [SKIPPED] goes on after a failure, so that one run shows all of them.
run() {
	echo "== $1 $2 at $(cut -d' ' -f1 /proc/uptime) s"
	unwanted=$([ -z "$RUN" ] || "$1.test" -test.list . | grep -vE "$RUN" | tr '\n' '|')
	"$1.test" -test.v -test.parallel 1 -test.timeout 1h -test.run "$2" -test.skip "^($unwanted)\$${3:+|$3}" ||
		touch /tmp/failed
}
trap '[ ! -e /tmp/failed ] || exit 1' EXIT

# A lab's daemons start at once, and one may ask for IPVS while the module is still loading for another.
# Many hosts also have ip_vs_ftp, which changes the replies of FTP servers.
modprobe -a ip_vs_rr ip_vs_ftp
