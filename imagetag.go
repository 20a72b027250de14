package swarmnet

import "time"

// ImageTag is the managers' record of a tag under which an image was loaded.
type ImageTag struct {
	ID   string // see ImageTagID
	Meta Meta
	Name string // as ImageRef.Short returns it
	// Loads are what the tag means, the newest first. No two share a platform. If there are none, the registry decides.
	Loads []ImageLoad
	// Former has the digests of the most recent loads that no longer count, the newest first.
	Former []string
	// RegistryDigest is what the registry had under the tag at the last load, or empty. RegistryAssumed means that the
	// registry did not answer then, so the digest is the last that the cluster had seen there.
	RegistryDigest  string
	RegistryAssumed bool
	// Readers are the workers on which an admin has used the tag. They may fetch its images.
	Readers []NodeID
}

// ImageLoad is an image that was loaded or tagged through a manager.
type ImageLoad struct {
	Digest    string
	Platforms []string // as OS/ARCHITECTURE; empty: any
	Nodes     []NodeID // into which it was loaded
	By        string   // the actor
	At        time.Time
}

// ImageTagID returns the id of the record for the tag of an image.
func ImageTagID(ref ImageRef) string { return DeriveID("image", ref.Short()) }
