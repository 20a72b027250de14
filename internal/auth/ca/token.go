package ca

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"math/big"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

const (
	tokenPrefix  = "SNTKN-1-"
	digestLength = 50 // base-36 digits of 256 bits
	secretLength = 25 // base-36 digits of 128 bits
)

// Token is a join token. It has the digest of the cluster's root certificate and a secret. Each role has its own
// secret.
type Token struct {
	Digest string
	Secret string
}

func (t Token) String() string { return tokenPrefix + t.Digest + "-" + t.Secret }

// ParseToken parses a join token from user input.
func ParseToken(s string) (Token, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(s), tokenPrefix)
	if !ok {
		return Token{}, fmt.Errorf("the join token is malformed: it does not start with %s", tokenPrefix)
	}
	digest, secret, ok := strings.Cut(rest, "-")
	if !ok || !base36(digest, digestLength) || !base36(secret, secretLength) {
		return Token{}, fmt.Errorf("the join token is malformed: copy the whole of what `swarmnet cluster join-token` prints")
	}
	return Token{Digest: digest, Secret: secret}, nil
}

// NewJoinToken creates a random token for a role.
func NewJoinToken(r model.Role) model.JoinToken {
	var b [16]byte
	rand.Read(b[:]) // never fails: crypto/rand ends the process instead
	secret := base36Of(b[:], secretLength)
	return model.JoinToken{Role: r, SecretHash: HashSecret(secret), Secret: secret}
}

// DeriveTokenSecret returns the secret of a token for a seed. Only the holders of the root key can compute it.
func DeriveTokenSecret(c model.CA, seed string) string {
	mac := hmac.New(sha256.New, c.RootKey)
	mac.Write([]byte("join token " + seed))
	return base36Of(mac.Sum(nil)[:16], secretLength)
}

// TokenFor returns the text of a role's token.
func TokenFor(c model.Cluster, r model.Role) (string, bool) {
	t, ok := c.Token(r)
	return Token{Digest: c.CA.Digest, Secret: t.Secret}.String(), ok
}

// HashSecret returns the hash by which managers recognise a secret.
func HashSecret(secret string) []byte {
	h := sha256.Sum256([]byte(secret))
	return h[:]
}

// RoleOf returns the role of a token in a cluster. ok is false if the token is not valid, or no longer.
func RoleOf(c model.Cluster, t Token) (role model.Role, ok bool) {
	hash := HashSecret(t.Secret)
	for _, known := range c.Tokens {
		if subtle.ConstantTimeCompare(hash, known.SecretHash) == 1 {
			role, ok = known.Role, true
		}
	}
	return role, ok && t.Digest == c.CA.Digest
}

// Digest returns the digest of a certificate (DER) for join tokens. This is its SHA-256 in base 36.
func Digest(der []byte) string {
	h := sha256.Sum256(der)
	return base36Of(h[:], digestLength)
}

func base36Of(b []byte, length int) string {
	s := new(big.Int).SetBytes(b).Text(36)
	return strings.Repeat("0", length-len(s)) + s
}

func base36(s string, length int) bool {
	if len(s) != length {
		return false
	}
	return !strings.ContainsFunc(s, func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') })
}
