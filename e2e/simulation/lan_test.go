package simulation

import "testing"

func TestLANAddressesAreSafe(t *testing.T) { inTwoParts(t, RunOnLAN, few/4, nil) }
