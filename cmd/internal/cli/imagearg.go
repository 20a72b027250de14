package cli

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// hostProgramHint ends the error about an argument that may have been meant as a host program.
const hostProgramHint = "to run a program of the host, put -- before it"

// splitImage returns the image that the first argument of `run` or `service create` names, and the command. The image
// is "" if --image gives it, or if the arguments follow -- and so are a host program.
func splitImage(cmd *cobra.Command, args []string) (image string, command []string, err error) {
	if len(args) == 0 || cmd.Flags().Changed("image") || cmd.ArgsLenAtDash() == 0 {
		return "", args, nil
	}
	image, command = args[0], args[1:]
	if _, err := model.ParseImage(image); err != nil {
		return "", nil, usagef("%v; %s", err, hostProgramHint)
	}
	if len(command) > 0 && command[0] == "--" {
		command = command[1:]
	}
	return image, command, nil
}

// withProgramHint adds hostProgramHint to the error about an image, if this machine has a program of that name.
func withProgramHint(err error, image string) error {
	if err == nil {
		return nil
	}
	if _, missing := exec.LookPath(image); missing != nil {
		return err
	}
	return fmt.Errorf("%s; %s", explain(err), hostProgramHint)
}

// misplacedFlagNote returns a note if the argument after the image is one of the command's own flags, or "". It is no
// error, because the image's program may have a flag of that name, too.
func misplacedFlagNote(cmd *cobra.Command, args []string) string {
	if len(args) < 2 {
		return ""
	}
	flag, _, _ := strings.Cut(args[1], "=")
	name, isLong := strings.CutPrefix(flag, "--")
	isOwnLongFlag := isLong && name != "help" && cmd.Flags().Lookup(name) != nil
	isPublishedPort := flag == "-p" && len(args) > 2 && strings.Contains(args[2], ":")
	if !isOwnLongFlag && !isPublishedPort {
		return ""
	}
	return fmt.Sprintf("%s comes after the image, so it goes to the image's program: if it is meant for swarmnet, "+
		"put it before %s (-- after the image hides this note)", flag, args[0])
}

// completeImageArg offers the node's images for the first argument. It leaves programs and their arguments to the
// shell.
func (a *app) completeImageArg(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 || cmd.Flags().Changed("image") || slices.Contains(a.line, "--") {
		return completeCommand(cmd, args, prefix)
	}
	images, _ := completeListed(a.listImages, ops.ImageName)(cmd, args, prefix)
	return images, cobra.ShellCompDirectiveDefault
}
