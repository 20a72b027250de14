package model

import (
	"cmp"
	"fmt"
	"strings"
)

// ParseStoredImage is ParseImage for the replicated state. Its rules are frozen, because a log entry must have the same
// effect for ever, whatever a library's next version does. They are wider than Docker's: shop-:1 and a..b pass.
func ParseStoredImage(s string) (ImageRef, error) {
	bad := func(why string) (ImageRef, error) {
		return ImageRef{}, fmt.Errorf("%q is not the name of an image: %s", s, why)
	}
	name, digest, pinned := strings.Cut(s, "@")
	if pinned && !isSHA256(digest) {
		return bad("a digest is sha256: and 64 hexadecimal digits")
	}
	r := ImageRef{Registry: defaultRegistry, Digest: digest}
	if host, rest, ok := strings.Cut(name, "/"); ok && (looksLikeHost(host) || host != strings.ToLower(host)) {
		if !spelled(host, letters+digits+"[", ".-:]", 255) || strings.HasSuffix(host, ":") {
			return bad("a registry is HOST or HOST:PORT")
		}
		name = rest
		if host != "index."+defaultRegistry {
			r.Registry = host
		}
	}
	var tagged bool
	if r.Path, r.Tag, tagged = strings.Cut(name, ":"); tagged && !spelled(r.Tag, letters+digits+"_", ".-", 128) {
		return bad("a tag has up to 128 letters, digits, _ . and -")
	}
	if r.Registry == defaultRegistry && !strings.Contains(r.Path, "/") {
		r.Path = "library/" + r.Path
	}
	for part := range strings.SplitSeq(r.Path, "/") {
		if !spelled(part, lowerCase+digits, "_.-", 255) || len(r.Path) > 255 {
			return bad("expected [REGISTRY/]NAME[:TAG], with the name in lower case")
		}
	}
	if !pinned {
		r.Tag = cmp.Or(r.Tag, "latest")
	}
	return r, nil
}

func looksLikeHost(s string) bool { return strings.ContainsAny(s, ".:") || s == "localhost" }

// HasBareRegistry reports whether only a capital letter makes the first part of the name a registry, as in MyHost/app.
func (r ImageRef) HasBareRegistry() bool { return !looksLikeHost(r.Registry) }
