package process

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// defaultFileLimit returns the default limit of open files, at most the daemon's. The hard limit is systemd's. The soft
// one is enough for servers that never raise it, and cheap for programs that size a table by it.
func defaultFileLimit() model.Ulimit {
	own := syscall.Rlimit{Max: unix.RLIM_INFINITY}
	_ = syscall.Getrlimit(unix.RLIMIT_NOFILE, &own)
	return model.Ulimit{Name: "nofile", Soft: int64(min(own.Max, 1<<16)), Hard: int64(min(own.Max, 1<<19))}
}

// withOwnUlimits adds this process's value of each ulimit that a list lacks.
func withOwnUlimits(given []model.Ulimit) []model.Ulimit {
	all, resources := slices.Clip(given), ulimitResources()
	for _, name := range model.UlimitNames() {
		var own syscall.Rlimit
		has := slices.ContainsFunc(given, func(u model.Ulimit) bool { return u.Name == name })
		if !has && syscall.Getrlimit(resources[name], &own) == nil {
			all = append(all, model.Ulimit{Name: name, Soft: int64(own.Cur), Hard: int64(own.Max)})
		}
	}
	return all
}

func ulimitResources() map[string]int {
	return map[string]int{
		"as": unix.RLIMIT_AS, "core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA,
		"fsize": unix.RLIMIT_FSIZE, "locks": unix.RLIMIT_LOCKS, "memlock": unix.RLIMIT_MEMLOCK,
		"msgqueue": unix.RLIMIT_MSGQUEUE, "nice": unix.RLIMIT_NICE, "nofile": unix.RLIMIT_NOFILE,
		"nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "rtprio": unix.RLIMIT_RTPRIO, "rttime": unix.RLIMIT_RTTIME,
		"sigpending": unix.RLIMIT_SIGPENDING, "stack": unix.RLIMIT_STACK,
	}
}

func setUlimits(all []model.Ulimit) error {
	resources := ulimitResources()
	for _, u := range all {
		cause := model.CauseUlimit.Of(u.Name)
		resource, ok := resources[u.Name]
		if !ok {
			return cause.Errorf("this node does not know the ulimit %q", u.Name)
		}
		possible := withinKernel(u)
		limit := syscall.Rlimit{Cur: uint64(possible.Soft), Max: uint64(possible.Hard)}
		err := syscall.Setrlimit(resource, &limit)
		if errors.Is(err, unix.EPERM) {
			return cause.Errorf("ulimit %s=%d is more than this node's daemon may grant", u.Name, u.Hard)
		}
		if err != nil {
			return cause.Errorf("ulimit %s: %w", u.Name, err)
		}
	}
	return nil
}

// withinKernel replaces an unlimited number of files by nr_open, because the kernel refuses more.
func withinKernel(u model.Ulimit) model.Ulimit {
	if u.Name == "nofile" && u.Hard == model.Unlimited {
		b, _ := os.ReadFile("/proc/sys/fs/nr_open")
		if most, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 63); err == nil {
			u.Soft, u.Hard = int64(min(uint64(u.Soft), most)), int64(most)
		}
	}
	return u
}
