package cli

import (
	"os"
	"runtime"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/internal/util/homedir"
)

// localPath expands a leading ~ on Windows, whose shells pass it on. Elsewhere, it has been quoted.
func localPath(path string) string {
	if runtime.GOOS != "windows" {
		return path
	}
	return homedir.Expand(path, os.LookupEnv)
}

// expandPathFlags applies localPath to the flags that name files of this machine.
func expandPathFlags(cmd *cobra.Command) error {
	if runtime.GOOS != "windows" {
		return nil
	}
	for _, name := range []string{"cert-path", "compose-file", "env-file", "input", "output"} {
		f := cmd.Flag(name)
		if f == nil {
			continue
		}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			paths := list.GetSlice()
			for i := range paths {
				paths[i] = localPath(paths[i])
			}
			if err := list.Replace(paths); err != nil {
				return err
			}
		} else if path := localPath(f.Value.String()); path != f.Value.String() {
			if err := f.Value.Set(path); err != nil {
				return err
			}
		}
	}
	return nil
}
