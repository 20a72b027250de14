// Package dockerspec translates between Docker's spec of a service and swarmnet's. It does no I/O.
package dockerspec

import _ "github.com/moby/moby/api/types/swarm"
