# shellcheck shell=bash
# What the scripts behind the make targets share. They run in the repository's root, with the Makefile's environment.
set -euo pipefail
: "${GO_LDFLAGS:?run this by its make target}"
root=$PWD cache=$PWD/.cache
export SWARMNET_BIN=$root/bin/swarmnet SWARMNET_CNI=$cache/cni

# The path of a unix socket may have 107 bytes, and a test's own directory and file name take up to 90 of them.
for name in TMPDIR GOTMPDIR; do
  dir=${!name-}
  ((${#dir} <= 16)) || unset $name
done

# Go splits the values of -toolexec and -exec at spaces, so their paths need quotes of their own.
toolexec=(-toolexec "\"$root/.ci/gotool\"")
test_flags=(-vet=off -ldflags=-s "${toolexec[@]}") # make lint vets the tests

# report summarises its input. With STRICT=1, a skip fails unless internal/testing/report/skips.go lists it.
# If tallies names a file, the counts go there, and `report -total` prints their sum.
# shellcheck disable=SC2120 # only .ci/test passes arguments
report() {
  CGO_ENABLED=0 go run -C "$root" ./internal/testing/report \
    ${STRICT:+-strict} ${extra_list:+-extra "$extra_list"} ${tallies:+-tally "$tallies"} "$@"
}

# gotest is `go test` with a report, or with all output if VERBOSE=1. Tests do their slow work only if -run selects them.
gotest() {
  if [[ ${VERBOSE-} ]]; then go test "${test_flags[@]}" -v "$@"; else go test "${test_flags[@]}" -json "$@" | report; fi
}

export RAPID_SEED=${SEED:-1} # of the property tests
new_seeds() {
  export SWARMNET_SEED=${SEED:-$((RANDOM << 15 | RANDOM))}
  RAPID_SEED=$SWARMNET_SEED
  echo "SEED=$SWARMNET_SEED repeats these seeds"
}

# releases NAME… builds earlier releases from the history, and sets SWARMNET_NAME. A shallow clone lacks them.
# Those before the latest release write data and start shims that this version must take over, and are refused.
releases() {
  local -A commits=([LEVEL1]=d4e4607 [LEVEL4]=3bb1ba2 [LEVEL5]=efc8b0ad [RELEASE]=$LATEST_RELEASE)
  local name
  for name; do
    export "SWARMNET_$name="
    git cat-file -e "${commits[$name]}" 2>/dev/null || continue
    .ci/provide "release-${commits[$name]}"
    export "SWARMNET_$name=$cache/${commits[$name]}/bin/swarmnet"
  done
}

unknown_suite() { echo "SUITE=$1 is unknown: e2e/README.md lists the suites" >&2; exit 2; }
