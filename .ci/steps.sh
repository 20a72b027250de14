# shellcheck shell=bash
# The steps of .ci/run and their record. Each line of the file $record is RESULT COMMIT SECONDS COMMAND.

# begin FILE continues the run that FILE records. If that run was complete and green, a new one begins.
# A run keeps its seed in FILE.seed, because a failed test must not pass by getting another one.
begin() {
  record=$1
  mkdir -p "$(dirname "$record")"
  [[ ! -e $record.complete ]] || rm -rf "$record" "$record".*
  [[ -s $record.seed ]] || echo "${SEED:-$((RANDOM << 15 | RANDOM))}" >"$record.seed"
  seed=$(<"$record.seed")
  [[ ${SEED:-$seed} == "$seed" ]] || { echo "the unfinished run has SEED=$seed: RESTART=1 begins another"; exit 2; }
  touch "$record"
  : >"$record.steps"
}

# latest prints the last record of a command.
latest() {
  local result commit seconds command last=
  while read -r result commit seconds command; do
    [[ $command != "$1" ]] || last=$(printf '%-7s %-15s %5d s  %s' "$result" "$commit" "$seconds" "$command")
  done <"$record"
  echo "${last:-MISSING $1}"
}

# step runs a command unless it has passed in this run. A failed step does not hide the later ones.
step() {
  local began=$SECONDS result=passed commit
  echo "$*" >>"$record.steps"
  [[ $(latest "$*") != passed* ]] || { echo "=== $*: already passed"; return; }
  commit=$(git describe --always --dirty --exclude '*' 2>/dev/null || echo unknown)
  echo "=== $*"
  "$@" || result=FAILED
  echo "$result $commit $((SECONDS - began)) $*" >>"$record"
}

stepAsRoot() {
  if [[ $(id -u) == 0 ]]; then step "$@"; else echo "skipped, because it needs root: $*"; fi
}

# end prints the table of the steps, and fails unless all have passed.
end() {
  local command line status=0
  echo "result  commit             took  step"
  while read -r command; do
    line=$(latest "$command")
    echo "$line"
    [[ $line == passed* ]] || status=1
  done <"$record.steps"
  echo "in all: $((SECONDS / 60)) min $((SECONDS % 60)) s"
  [[ $status == 0 ]] && touch "$record.complete"
}
