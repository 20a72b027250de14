#!/usr/bin/env bash
# Publishes the files of `make release` as the GitHub release of a tag, with the tag's message: publish.sh TAG DIR
set -euo pipefail
[[ $# == 2 ]] || { echo "usage: publish.sh TAG DIR" >&2 && exit 2; }
tag=$1 dist=$2
(cd "$dist" && sha256sum --check --quiet --strict SHA256SUMS)

# GitHub renames files with special characters, such as the ~ of a release candidate. The sums must still match.
upload=$(mktemp -d)
trap 'rm -rf "$upload"' EXIT
while read -r sum name; do
  cp "$dist/$name" "$upload/${name//\~/.}"
  echo "$sum  ${name//\~/.}"
done <"$dist/SHA256SUMS" >"$upload/SHA256SUMS"

flags=(--verify-tag --notes-from-tag --title "swarmnet $tag")
[[ $tag != *-* ]] || flags+=(--prerelease)
gh release create "$tag" "${flags[@]}" "$upload"/*
