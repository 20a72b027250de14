package findings

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
)

// fix returns what a user can do about the cause of a task's failure or wait, or "" if that is unknown.
func (in Input) fix(s model.Service, t *model.Task, why model.Cause) string {
	details := func() (fixes []string) {
		for code := range strings.FieldsSeq(why.Subject) {
			if fix := in.fix(s, t, model.CauseCode(code).Of("")); fix != "" {
				fixes = append(fixes, fix)
			}
		}
		return fixes
	}
	switch why.Code {
	case model.CauseNotFound, model.CauseNotExecutable:
		if why.Subject == "" && runsFlag(t) {
			return "its command begins with a flag: if that is meant for swarmnet, remove the service, " +
				"and create it again with all flags before the image"
		}
		return cmp.Or(strings.Join(details(), ", or "), "install the program, or correct the command with "+
			command("swarmnet", "service", "update", s.Spec.Name, "--", "COMMAND")+
			"; if you meant an image, use --image")
	case model.CauseInterpreter:
		if t.Spec.Container == nil {
			return "correct that file on each node that may run the service"
		}
		return "correct that file in its mount, or build the image again and use it with " +
			update(s, "--image", "IMAGE")
	case model.CauseUser:
		return "set an existing user or a numeric UID with " + update(s, "--user", "USER")
	case model.CauseWorkdir:
		return "create it, or " + update(s, "--workdir", "DIRECTORY")
	case model.CauseMount:
		for _, m := range t.Spec.Mounts {
			if m.Type == model.MountBind && m.Source == why.Subject {
				return "create it on each node that may run the service, with " + command("mkdir", "-p", m.Source) +
					"; or " + update(s, "--mount-rm", m.Target)
			}
		}
	case model.CauseSysctl:
		return update(s, "--sysctl-rm", why.Subject)
	case model.CauseUlimit:
		return update(s, "--ulimit-rm", why.Subject) + ", or raise the daemon's own limit"
	case model.CauseContainerd:
		return "on " + in.names(t.Node) + ": `systemctl restart containerd`"
	case model.CauseNoSpace:
		return "on " + in.names(t.Node) + ": " + doctor.ConditionCure(model.PartDisk)
	case model.CauseNoFiles:
		return "on " + in.names(t.Node) + ": raise the daemon's limit of open files (LimitNOFILE), and restart it"
	case model.CauseNetwork:
		return "on " + in.names(t.Node) + ": see `swarmnet doctor`"
	case model.CauseRuntime:
		return "on " + in.names(t.Node) + ": " + doctor.ConditionCure(model.PartRuntime)
	case model.CauseStuck:
		return "on " + in.names(t.Node) + ": " + doctor.ConditionCure(model.PartStarts)
	case model.CauseUnkillable:
		return "on " + in.names(t.Node) + ": repair that file system, abort it with `umount -f`, or reboot"
	case model.CauseImage, model.CauseDenied, model.CauseNotInRegistry:
		return cmp.Or(strings.Join(details(), ", or "), "set an image that the node can pull with "+
			update(s, "--image", "IMAGE")+"; a private one needs --with-registry-auth")
	case model.CauseRateLimited:
		return "the registry limits the number of pulls: log in to it, and send the credentials with " +
			update(s, "--with-registry-auth") + "; or give the daemons a --registry-mirror"
	case model.CauseOutOfMemory:
		if limit := t.Spec.Resources.Limits.MemoryBytes >> 20; limit > 0 {
			return "raise the limit, for example with " + update(s, "--limit-memory", fmt.Sprint(2*limit, "m"))
		}
		return "reserve memory, so that it is scheduled on a node with enough: " + update(s, "--reserve-memory", "SIZE")
	case model.CauseUnhealthy:
		_, flags := healthCheck(t.Spec.Health)
		return "correct the check with " + update(s, flags...) +
			"; if the program starts slowly, set --health-start-period"
	case model.CauseNodeRestarted:
		return update(s, "--force")
	case model.CauseOwner:
		return "see " + command("swarmnet", "service", "ps", t.Spec.SidecarOf())
	case model.CauseNoTunnel:
		return "see " + command("swarmnet", "service", "logs", t.Spec.SidecarOf()) + ", or run " +
			command("swarmnet", "service", "update", "--health-cmd", "COMMAND", t.Spec.SidecarOf())
	case model.CauseSecondWriter:
		return why.Advice
	case model.CauseAwaitsMember:
		return "bring " + why.Subject + " back; or, " + why.Advice
	case model.CauseNoNode:
		return strings.Join(append(details(), "add a suitable node"), ", or ")
	case model.CauseConstraints:
		return update(s, "--constraint-rm", "CONSTRAINT")
	case model.CauseNoMemory:
		return "reserve less with " + update(s, "--reserve-memory", "SIZE")
	case model.CauseNoCPU:
		return "reserve less with " + update(s, "--reserve-cpu", "CPUS")
	case model.CauseMaxPerNode:
		return "remove the limit with " + update(s, "--replicas-max-per-node", "0")
	case model.CauseHostPort:
		return "run one task for each free node with " + update(s, "--replicas", "NUMBER")
	case model.CauseNoContainerd:
		return "install and start containerd on a node"
	case model.CauseNoDevice:
		return "describe the device in /etc/cdi on its node, as with `nvidia-ctk cdi generate`"
	case model.CauseNoLink:
		return "connect a node to the LAN of its macvlan network, or create that with another `--opt parent=INTERFACE`"
	case model.CauseNoLimits:
		return "enable the cgroup controllers on a node: `swarmnet doctor --local` there says how"
	case model.CauseOldNode:
		return "upgrade a node"
	case model.CauseClone:
		return "if the node is not a clone, " + command("swarmnet", "node", "confirm", "NODE")
	case model.CauseBindLacking:
		return "copy the source of its bind mount to another node"
	case model.CauseVolumeLost:
		return cmp.Or(why.Advice, "mount the volume's disk; or "+
			command("swarmnet", "volume", "forget", cmp.Or(why.Subject, "VOLUME"))+" lets the task start empty")
	case model.CauseInDocker:
		return "copy Docker's volume with the command in the message; or " +
			command("swarmnet", "volume", "create", cmp.Or(why.Subject, "VOLUME")) + " on that node lets the task start empty"
	case model.CauseNetworkFull, model.CauseAwaitsNode, model.CauseAwaitsUser, model.CauseVolumeMoves,
		model.CauseUnmounted:
		return why.Advice
	}
	return ""
}

// runsFlag reports whether a container has failed to run a flag as its program. That happens if its image has no
// entrypoint, and its arguments begin with a flag.
func runsFlag(t *model.Task) bool {
	c := t.Spec.Container
	hasOnlyArgs := c != nil && len(t.Spec.Command) == 0 && len(c.Args) > 0
	return hasOnlyArgs && strings.HasPrefix(c.Args[0], "-") && strings.Contains(t.Status.Err, strconv.Quote(c.Args[0]))
}
