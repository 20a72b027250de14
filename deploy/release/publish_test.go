package main

import (
	"path/filepath"
	"testing"
)

// gitSetup begins a script with an empty repository in the directory $2. $1 is the folder deploy.
const gitSetup = `cd "$2"; export GIT_CONFIG_GLOBAL=/dev/null GIT_CEILING_DIRECTORIES=$(dirname "$2")
	commit() { echo $RANDOM >>file; git add file; git -c user.name=test -c user.email=test commit -qm test; }
	`

func deployDir(t *testing.T) string {
	dir, err := filepath.Abs("..")
	check(t, err)
	return dir
}

func TestVersionHasANumberAndNamesTheCommit(t *testing.T) {
	sh(t, ".", gitSetup+`number='^v[0-9]+\.[0-9]+\.[0-9]+'
		[[ $("$1/version.sh") =~ $number-dev$ ]]
		git init -q; commit; commit; git tag unrelated
		[[ $("$1/version.sh") =~ $number-dev-2-g[0-9a-f]+$ ]]
		test "$(git rev-parse "$("$1/version.sh")")" = "$(git rev-parse HEAD)"
		echo >>file
		[[ $("$1/version.sh") =~ $number-dev-2-g[0-9a-f]+-dirty$ ]]
		commit; git tag v1.2.3
		test "$("$1/version.sh")" = v1.2.3
		commit
		[[ $("$1/version.sh") == v1.2.3-1-g* ]]`, deployDir(t), t.TempDir())
}

// A script stands in for gh, and keeps what it is given.
func TestPublishedFilesMatchTheirSums(t *testing.T) {
	sh(t, t.TempDir(), `mkdir bin dist published; export PATH=$PWD/bin:$PATH
		echo '#!/bin/sh
			echo "$@" >arguments; for a; do [ ! -f "$a" ] || cp "$a" published; done' >bin/gh; chmod +x bin/gh
		(cd dist; echo one >'a_1.2.3~rc.1.deb'; echo two >b.rpm; sha256sum a_* b.rpm >SHA256SUMS; echo old >stale.deb)
		"$1/publish.sh" v1.2.3-rc.1 dist
		grep '^release create v1.2.3-rc.1 .*--prerelease' arguments
		(cd published; test "$(LC_ALL=C ls | xargs)" = 'SHA256SUMS a_1.2.3.rc.1.deb b.rpm'; sha256sum -c SHA256SUMS)
		"$1/publish.sh" v1.2.3 dist
		[[ $(<arguments) != *--prerelease* ]]
		rm arguments; echo damaged >dist/b.rpm
		if "$1/publish.sh" v1.2.3 dist; then exit 1; fi
		test ! -e arguments`, deployDir(t))
}
