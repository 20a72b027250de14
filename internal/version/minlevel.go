package version

import (
	"errors"
	"fmt"
)

// MinLevel is the feature level of the previous release. This version works with no older daemon, and raises a stored
// cluster to this level before it serves it. Only the replay of the log knows the levels below.
const MinLevel = 11

// WhyTooOld returns the reason why this version does not work with a daemon, or "" if it does. level is the highest
// feature level of that daemon, which the first versions report as 0.
func WhyTooOld(who string, level uint32) string {
	if level >= MinLevel {
		return ""
	}
	return fmt.Sprintf("the swarmnet of %s has feature level %d, and version %s needs %d or higher",
		who, max(1, level), Version, MinLevel)
}

// CheckDaemon returns the refusal of a daemon that is too old, or nil.
func CheckDaemon(who string, level uint32) error {
	if why := WhyTooOld(who, level); why != "" {
		return errors.New(why + ": upgrade it")
	}
	return nil
}

// CheckCluster returns an error if a cluster has a level below MinLevel. None of its managers has this version then.
func CheckCluster(level uint32) error {
	if level >= MinLevel {
		return nil
	}
	return fmt.Errorf("the cluster has feature level %d, and version %s needs %d or higher: upgrade its managers",
		max(1, level), Version, MinLevel)
}
