package main

// imageBugs are bugs by which a service runs another image than its user means.
func imageBugs() []Bug {
	const dir = "internal/storage/imagetags"
	return []Bug{{
		Name: "image-hotfix-stays", File: dir + "/choose.go",
		Old:  "Moved(f.Tag, r.Digest)",
		New:  "false",
		Test: Test{dir, "TestChoose"},
		Why:  "A loaded hotfix hides every later push.",
	}, {
		Name: "image-hotfix-returns", File: dir + "/unrecorded.go",
		Old:  " || Superseded(f.Tag, c.GetDigest())",
		New:  " || false",
		Test: Test{dir, "TestChoose"},
		Why:  "An outage of the registry brings an old load back.",
	}, {
		Name: "image-worker-beats-login", File: dir + "/unrecorded.go",
		Old:  "case r.Hides(f.Ref), ",
		New:  "case ",
		Test: Test{dir, "TestChoose"},
		Why:  "After a login has expired, a worker chooses the image of a service.",
	}}
}
