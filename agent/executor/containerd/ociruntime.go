package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"

	"github.com/containerd/containerd/api/types/runc/options"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/swarmnet/swarmnet/agent/executor"
)

// These are the values of Config.OCIRuntime. containerd's shim looks for the programs in containerd's PATH.
const (
	Runc = "runc"
	Crun = "crun"
)

// CheckOCIRuntime returns an error unless name is a value for Config.OCIRuntime.
func CheckOCIRuntime(name string) error {
	if name != "" && name != Runc && name != Crun {
		return fmt.Errorf("%q: expected runc or crun", name)
	}
	return nil
}

// taskOptions names the OCI runtime for one run of a container. The shim keeps that runtime until the run ends. It is
// not in the container's record, so that the next run follows the daemon's setting.
func (cfg Config) taskOptions() *anypb.Any {
	if cfg.OCIRuntime != Crun {
		return nil
	}
	o := &options.Options{BinaryName: Crun}
	value, _ := proto.Marshal(o) // a constant text cannot fail
	return &anypb.Any{TypeUrl: string(proto.MessageName(o)), Value: value}
}

// runtimeError recognizes a command that cannot be run. The runtimes have no error codes, so it reads their words.
func runtimeError(err error, args []string) error {
	text := strings.TrimSuffix(err.Error(), ": unknown")
	if _, cause, ofRunc := strings.Cut(text, "unable to start container process: "); ofRunc {
		return runcError(strings.TrimPrefix(cause, "error during container init: "))
	}
	if len(args) == 0 {
		return err
	}
	_, action, _ := strings.Cut(text, "OCI runtime ")
	_, cause, _ := strings.Cut(action, " failed: ")
	return cmp.Or(crunError(cause, args[0]), err)
}

func runcError(cause string) error {
	switch cause, ofCommand := strings.CutPrefix(cause, "exec: "); {
	case !ofCommand:
		return errors.New("the container cannot be started: " + cause)
	case strings.Contains(cause, "not found"), strings.Contains(cause, "no such file"):
		return fmt.Errorf("%w in the image: %s", executor.ErrNotFound, cause)
	default:
		return fmt.Errorf("%w: %s", executor.ErrNotExecutable, cause)
	}
}

// crunError returns nil unless the cause is about the command. It ends with runc's words, from which Docker's CLI takes
// its exit status.
func crunError(cause, command string) error {
	if strings.HasPrefix(cause, "executable file `") {
		return fmt.Errorf("%w in the image: %q: executable file not found", executor.ErrNotFound, command)
	}
	refused := strings.HasPrefix(cause, "open executable: ") || // crun 1.8; later versions name the command
		strings.HasPrefix(cause, "the path `") && strings.Contains(cause, path.Base(command)+"` ") ||
		strings.HasPrefix(cause, "open `"+command+"`")
	if !refused {
		return nil
	}
	reason := strings.ToLower(strings.TrimSpace(cause[strings.LastIndex(cause, ":")+1:]))
	if reason == syscall.EPERM.Error() { // for a directory, or a file without the execute permission
		reason = syscall.EACCES.Error()
	}
	return fmt.Errorf("%w: %q: %s", executor.ErrNotExecutable, command, reason)
}
