package ca

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/sealed"
)

const (
	unlockKeyPrefix = "SNKEY-1-"
	unlockKeySize   = 32 // random bytes
)

// NewUnlockKey returns a random unlock key.
func NewUnlockKey() string {
	b := make([]byte, unlockKeySize)
	rand.Read(b) // never fails: crypto/rand ends the process instead
	return unlockKeyPrefix + hex.EncodeToString(b)
}

// ParseUnlockKey returns the unlock key in user input, in the form of NewUnlockKey. Errors do not quote the input.
func ParseUnlockKey(s string) (string, error) {
	digits, ok := strings.CutPrefix(strings.TrimSpace(s), unlockKeyPrefix)
	if !ok {
		return "", errors.New("the unlock key is malformed: it does not start with " + unlockKeyPrefix)
	}
	b, err := hex.DecodeString(digits)
	if err != nil || len(b) != unlockKeySize {
		return "", errors.New("the unlock key is malformed: 64 hexadecimal digits must follow " + unlockKeyPrefix)
	}
	return unlockKeyPrefix + hex.EncodeToString(b), nil
}

// SealFormerKeys seals the former unlock keys with the newest one, which is keys[0]. It returns nil if there are none.
func SealFormerKeys(keys []string) []byte {
	if len(keys) < 2 {
		return nil
	}
	return formerKeysSeal(keys[0]).Seal(nil, []byte(strings.Join(keys[1:], " ")))
}

// OpenFormerKeys returns the keys in a result of SealFormerKeys.
func OpenFormerKeys(b []byte, newest string) ([]string, error) {
	plain, err := formerKeysSeal(newest).Open(b)
	return strings.Fields(string(plain)), err
}

func formerKeysSeal(newest string) sealed.Key {
	return sealed.Derive([]byte(newest), "former unlock keys")
}
