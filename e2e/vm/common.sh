# The beginning of each script for the guest. The programs lie beside it.
set -e
export SWARMNET_REQUIRE_KERNEL=all SWARMNET_TEST_WAIT=3m SWARMNET_SKIPS_IDLE_TIME=1
export SWARMNET_BIN=/test/swarmnet SWARMNET_SLOW=3 SWARMNET_OWN_MACHINE=1

SWARMNET_RUN=$(cat wanted)
export SWARMNET_RUN

# run PACKAGE TESTS [SKIPPED] goes on after a failure, so that one run shows all of them. It reports the beginning and
# the end as `go test -json` does. With other settings, a package has another name there.
run() {
	echo "== $1 $2 at $(cut -d' ' -f1 /proc/uptime) s"
	export SWARMNET_PACKAGE="$1:$SWARMNET_BALANCER:$SWARMNET_PATH"
	event start
	if pick passed "$1.test" -test.v -test.parallel 1 -test.timeout 1h -test.run "$2" -test.skip="${3:-}"; then
		event pass
	else
		event fail
		touch /tmp/failed
	fi
}
event() { printf '{"Action":"%s","Package":"%s"}\n' "$1" "$SWARMNET_PACKAGE"; }
trap '[ ! -e /tmp/failed ] || exit 1' EXIT

# A lab's daemons start at once, and one may ask for IPVS while the module is still loading for another.
modprobe ip_vs_rr
