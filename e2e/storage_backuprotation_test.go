package e2e

import "testing"

func TestE2EBackupsRotateAndTheClusterKnowsTheLast(t *testing.T) {
	t.Parallel()
	c := managerAndWorker(t)
	in := "cd " + c.Dir() + "/n1; "
	c.refused("n1", 2, []string{"1 or more"}, "cluster", "backup", "--keep", "0", "/run/b")
	c.refused("n1", 2, []string{"directory"}, "cluster", "backup", "--keep", "1", "-")
	c.sh("n1", "swarmnet cluster backup - 2>&1 >/dev/full || true", "no space left")
	c.lacks("n1", "swarmnet doctor", "last backup")

	c.bash("n1", in+`first=$(swarmnet cluster backup --keep 2 b)
		others="$first.copy b/swarmnet-another-20200101T000000.000Z.backup"; touch $others
		second=$(swarmnet cluster backup --keep 2 b); test -s $first
		third=$(swarmnet cluster backup --keep 2 b); test ! -e $first
		ls $others $second $third`)
	c.sh("n1", "swarmnet doctor", "the last backup is 0 h")
	c.awaitMetrics([]string{"n1"}, "cluster_last_backup_timestamp_seconds > 0")
}
