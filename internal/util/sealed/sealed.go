// Package sealed encrypts values that are written and read as a whole, with AES-256-GCM and a random nonce.
package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
)

// Key seals and opens values.
type Key [32]byte

// ErrOpen reports that a value was sealed with another key, or was modified.
var ErrOpen = errors.New("it is damaged, or was sealed with another key")

// Derive returns the key for one purpose. The secret must be random: a passphrase is not enough.
func Derive(secret []byte, purpose string) Key {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("swarmnet " + purpose))
	return Key(mac.Sum(nil))
}

// Seal encrypts plain and appends the result to dst.
func (k Key) Seal(dst, plain []byte) []byte { return k.aead().Seal(dst, nil, plain, nil) }

// Open decrypts a result of Seal.
func (k Key) Open(b []byte) ([]byte, error) {
	plain, err := k.aead().Open(nil, nil, b, nil)
	if err != nil {
		return nil, ErrOpen
	}
	return plain, nil
}

func (k Key) aead() cipher.AEAD {
	block, _ := aes.NewCipher(k[:])                // fails only for other sizes of keys
	aead, _ := cipher.NewGCMWithRandomNonce(block) // fails only for other ciphers
	return aead
}
