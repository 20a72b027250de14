package limits

import "time"

// PeriodicWork is the running time from which a task that exits with 0 may be periodic work, whatever its restart delay.
const PeriodicWork = 10 * time.Second
