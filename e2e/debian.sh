#!/usr/bin/env bash
# Unpacks packages of a Debian release, with their dependencies, into a directory: debian.sh RELEASE DIR PACKAGE…
# The mirror and the rules for its dates are those of this machine. DEBIAN_ARCH names another architecture.
# DEBIAN_VARIANT=apt installs the packages on a base system, instead of only unpacking them.
set -euo pipefail
# shellcheck disable=SC2016 # a field of apt
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sort -u | sed -n 1p)
[[ $mirror ]] || { echo "apt knows no mirror of Debian: run apt-get update" >&2 && exit 1; }
dates=$(mktemp)
trap 'rm -f "$dates"' EXIT
apt-config dump Acquire::Check-Valid-Until Acquire::Check-Date >"$dates"
rm -rf --one-file-system "$2" "$2.tmp"
mkdir -p "$(dirname "$2")"
unshare --mount mmdebstrap --quiet --variant="${DEBIAN_VARIANT:-extract}" --aptopt="$dates" \
  ${DEBIAN_ARCH:+"--architectures=$DEBIAN_ARCH"} --include="${*:3}" "$1" "$2.tmp" \
  "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" </dev/null
mv "$2.tmp" "$2"
