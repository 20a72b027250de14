# shellcheck shell=bash
# The steps of .ci/run and their record. Each line of the file $record is RESULT COMMIT SECONDS CPU-SECONDS COMMAND.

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
  local result commit seconds cpu command last=
  while read -r result commit seconds cpu command; do
    [[ $command != "$1" ]] || last=$(printf '%-7s %-15s %5d s %5d s  %s' "$result" "$commit" "$seconds" "$cpu" "$command")
  done <"$record"
  echo "${last:-MISSING $1}"
}

# version prints the commit, with a checksum of the changes that are not committed.
version() {
  local changes
  changes=$(git diff HEAD && git ls-files -z --others --exclude-standard | xargs -0r cksum) || changes=$RANDOM
  echo "$(git rev-parse --short HEAD)${changes:++$(cksum <<<"$changes" | cut -c1-6)}"
}

hasPassed() { [[ $1 == passed* || $1 == FLAKY* ]]; }

# measure FILE COMMAND… runs a command, and writes its CPU time to FILE.
measure() { bin/cputime "$@"; }

# step runs a command unless it has passed on the same code. A failed step does not hide the later ones. A step that
# passes after it has failed on the same code is recorded as FLAKY.
step() {
  local began=$SECONDS result=passed commit lastResult lastCommit cpu=$record.cpu.$BASHPID
  echo "$*" >>"$record.steps"
  commit=$(version)
  read -r lastResult lastCommit _ <<<"$(latest "$*")"
  if hasPassed "$lastResult" && [[ $lastCommit == "$commit" ]]; then
    echo "=== $*: already passed"
    return
  fi
  [[ $lastResult != FAILED || $lastCommit != "$commit" ]] || result=FLAKY
  echo "=== $*"
  echo 0 >"$cpu"
  measure "$cpu" "$@" || result=FAILED
  echo "$result $commit $((SECONDS - began)) $(<"$cpu") $*" >>"$record"
  echo "=== $*: $result in $((SECONDS - began)) s, with $(<"$cpu") s of CPU time"
  rm "$cpu"
}

stepAsRoot() {
  if [[ $(id -u) == 0 ]]; then step "$@"; else echo "skipped, because it needs root: $*"; fi
}

# end prints the table of the steps, and fails unless all have passed.
end() {
  local command line cpu sum=0 status=0
  echo "result  commit             took     CPU  step"
  while read -r command; do
    line=$(latest "$command")
    echo "$line"
    hasPassed "$line" || status=1
    read -r _ _ _ _ cpu _ <<<"$line"
    [[ $line == MISSING* ]] || sum=$((sum + cpu))
  done <"$record.steps"
  echo "in all: $((SECONDS / 60)) min $((SECONDS % 60)) s, and $((sum / 60)) min $((sum % 60)) s of CPU time"
  [[ $status == 0 ]] && touch "$record.complete"
}
