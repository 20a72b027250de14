package findings

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/doctor"
)

// fix returns what a user can do about the cause of a task's failure or wait, or "" if that is unknown.
func (in Input) fix(s swarmnet.Service, t *swarmnet.Task, why swarmnet.Cause) string {
	details := func() (fixes []string) {
		for code := range strings.FieldsSeq(why.Subject) {
			if fix := in.fix(s, t, swarmnet.CauseCode(code).Of("")); fix != "" {
				fixes = append(fixes, fix)
			}
		}
		return fixes
	}
	switch why.Code {
	case swarmnet.CauseNotFound, swarmnet.CauseNotExecutable:
		if commandBeginsWithFlag(t.Spec) {
			return "its command begins with a flag: if that is meant for swarmnet, remove the service, " +
				"and create it again with all flags before the image"
		}
		return cmp.Or(strings.Join(details(), ", or "), "install the program, or correct the command with "+
			command("swarmnet", "service", "update", s.Spec.Name, "--", "COMMAND")+
			"; if you meant an image, use --image")
	case swarmnet.CauseInterpreter:
		if t.Spec.Container == nil {
			return "correct that file on each node that may run the service"
		}
		return "correct that file in its mount, or build the image again and use it with " +
			update(s, "--image", "IMAGE")
	case swarmnet.CauseUser:
		return "set an existing user or a numeric UID with " + update(s, "--user", "USER")
	case swarmnet.CauseWorkdir:
		return "create it, or " + update(s, "--workdir", "DIRECTORY")
	case swarmnet.CauseMount:
		for _, m := range t.Spec.Mounts {
			if m.Type == swarmnet.MountBind && m.Source == why.Subject {
				return "create it on each node that may run the service, with " + command("mkdir", "-p", m.Source) +
					"; or " + update(s, "--mount-rm", m.Target)
			}
		}
	case swarmnet.CauseSysctl:
		return update(s, "--sysctl-rm", why.Subject)
	case swarmnet.CauseUlimit:
		return update(s, "--ulimit-rm", why.Subject) + ", or raise the daemon's own limit"
	case swarmnet.CauseContainerd:
		return "on " + in.names(t.Node) + ": `systemctl restart containerd`"
	case swarmnet.CauseNoSpace:
		return "on " + in.names(t.Node) + ": " + doctor.ConditionCure(swarmnet.PartDisk)
	case swarmnet.CauseNoFiles:
		return "on " + in.names(t.Node) + ": raise the daemon's limit of open files (LimitNOFILE), and restart it"
	case swarmnet.CauseNetwork:
		return "on " + in.names(t.Node) + ": see `swarmnet doctor`"
	case swarmnet.CauseRuntime:
		return "on " + in.names(t.Node) + ": " + doctor.ConditionCure(swarmnet.PartRuntime)
	case swarmnet.CauseStuck:
		return "on " + in.names(t.Node) + ": " + doctor.ConditionCure(swarmnet.PartStarts)
	case swarmnet.CauseUnkillable:
		return "on " + in.names(t.Node) + ": repair that file system, abort it with `umount -f`, or reboot"
	case swarmnet.CauseImage, swarmnet.CauseDenied, swarmnet.CauseNotInRegistry:
		return cmp.Or(strings.Join(details(), ", or "), "set an image that the node can pull with "+
			update(s, "--image", "IMAGE")+"; a private one needs --with-registry-auth")
	case swarmnet.CauseRateLimited:
		return "the registry limits the number of pulls: log in to it, and send the credentials with " +
			update(s, "--with-registry-auth") + "; or give the daemons a --registry-mirror"
	case swarmnet.CauseOutOfMemory:
		if limit := t.Spec.Resources.Limits.MemoryBytes >> 20; limit > 0 {
			return "raise the limit, for example with " + update(s, "--limit-memory", fmt.Sprint(2*limit, "m"))
		}
		return "reserve memory, so that it is scheduled on a node with enough: " + update(s, "--reserve-memory", "SIZE")
	case swarmnet.CauseUnhealthy:
		_, flags := healthCheck(t.Spec.Health)
		return "correct the check with " + update(s, flags...) +
			"; if the program starts slowly, set --health-start-period"
	case swarmnet.CauseNodeRestarted:
		return update(s, "--force")
	case swarmnet.CauseOwner:
		return "see " + command("swarmnet", "service", "ps", t.Spec.SidecarOf())
	case swarmnet.CauseNoTunnel:
		return "see " + command("swarmnet", "service", "logs", t.Spec.SidecarOf()) + ", or run " +
			command("swarmnet", "service", "update", "--health-cmd", "COMMAND", t.Spec.SidecarOf())
	case swarmnet.CauseSecondWriter:
		return why.Advice
	case swarmnet.CauseAwaitsMember:
		return "bring " + why.Subject + " back; or, " + why.Advice
	case swarmnet.CauseNoNode:
		return strings.Join(append(details(), "add a suitable node"), ", or ")
	case swarmnet.CauseConstraints:
		return update(s, "--constraint-rm", "CONSTRAINT")
	case swarmnet.CauseNoMemory:
		return "reserve less with " + update(s, "--reserve-memory", "SIZE")
	case swarmnet.CauseNoCPU:
		return "reserve less with " + update(s, "--reserve-cpu", "CPUS")
	case swarmnet.CauseMaxPerNode:
		return "remove the limit with " + update(s, "--replicas-max-per-node", "0")
	case swarmnet.CauseHostPort:
		return "run one task for each free node with " + update(s, "--replicas", "NUMBER")
	case swarmnet.CauseNoContainerd:
		return "install and start containerd on a node"
	case swarmnet.CauseNoDevice:
		return "describe the device in /etc/cdi on its node, as with `nvidia-ctk cdi generate`"
	case swarmnet.CauseNoLink:
		return "connect a node to the LAN of its macvlan network, or create that with another `--opt parent=INTERFACE`"
	case swarmnet.CauseNoLimits:
		return "enable the cgroup controllers on a node: `swarmnet doctor --local` there says how"
	case swarmnet.CauseOldNode:
		return "upgrade a node"
	case swarmnet.CauseClone:
		return "if the node is not a clone, " + command("swarmnet", "node", "confirm", "NODE")
	case swarmnet.CauseVolumeLost:
		return cmp.Or(why.Advice, "mount the volume's disk; or "+
			command("swarmnet", "volume", "forget", cmp.Or(why.Subject, "VOLUME"))+" lets the task start empty")
	case swarmnet.CauseNetworkFull, swarmnet.CauseAwaitsNode, swarmnet.CauseAwaitsUser, swarmnet.CauseVolumeMoves:
		return why.Advice
	}
	return ""
}

// commandBeginsWithFlag reports whether a container is given a flag where an image without an entrypoint expects a
// program.
func commandBeginsWithFlag(t swarmnet.TaskSpec) bool {
	hasOnlyArgs := t.Container != nil && len(t.Command) == 0 && len(t.Container.Args) > 0
	return hasOnlyArgs && strings.HasPrefix(t.Container.Args[0], "-")
}
