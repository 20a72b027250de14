package simulation

import "testing"

func TestHandoversKeepPortsAndConnections(t *testing.T) { inTwoParts(t, RunWithHandovers, few/4, nil) }
