#!/usr/bin/env bash
# Prints the version of the working tree in the form of `git describe`, so git takes it as the name of the commit.
# If no tag of a release precedes the commit, the version is a step towards the release with this number.
set -euo pipefail
next=v0.4.0
if git describe --tags --match 'v[0-9]*' --dirty 2>/dev/null; then
  exit
elif commit=$(git describe --always --exclude '*' --dirty 2>/dev/null); then
  echo "$next-dev-$(git rev-list --count HEAD)-g$commit"
else
  echo "$next-dev"
fi
