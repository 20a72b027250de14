package findings

import (
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
)

// oldBackup is the age at which a daily backup has failed. The alert SwarmnetBackupOld has the same limit.
const oldBackup = 48 * time.Hour

// backup reports the age of the last backup, if one is recorded. It is never a fault, because the cluster works.
func (in Input) backup() []Finding {
	c, _ := in.View.Cluster()
	if c.LastBackup.IsZero() {
		return nil
	}
	return []Finding{backupFinding(in.cluster(), max(in.Now.Sub(c.LastBackup), 0))}
}

func backupFinding(o Object, age time.Duration) Finding {
	if age > oldBackup {
		return o.note("backup", fmt.Sprintf("the last backup is %d days old", age/(24*time.Hour)),
			"run `swarmnet cluster backup FILE`; if the timer is enabled, see `journalctl -u swarmnet-backup`")
	}
	found := fmt.Sprintf("the last backup is %d h %d min old", age/time.Hour, age%time.Hour/time.Minute)
	return o.finding(doctor.OK, "backup", found+"; it holds the cluster's state, but no volumes or images", "")
}
