// Package certlife decides when an admin certificate needs renewal, so that the client and the managers agree.
package certlife

import (
	"fmt"
	"time"
)

// Due returns the beginning of the last quarter of a certificate's life.
func Due(issued, expires time.Time) time.Time { return expires.Add(-expires.Sub(issued) / 4) }

// Describe says when the certificate of a holder ends.
func Describe(name string, expires, now time.Time) string {
	verb := "expires"
	if days := int(expires.Sub(now).Hours() / 24); days > 1 {
		verb = fmt.Sprintf("expires in %d days,", days)
	} else if now.After(expires) {
		verb = "expired"
	}
	return fmt.Sprintf("the certificate of %s %s at %s", name, verb, expires.UTC().Format(time.RFC3339))
}

// Renewal says how a holder gets a new certificate.
func Renewal(name string) string {
	return "run `swarmnet cluster admin-cert renew " + name + "` on a manager, and use the new files"
}
