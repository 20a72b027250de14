package cli

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/moby/go-archive"
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/cptar"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// copier copies between this machine and one container.
type copier struct {
	local                     pb.LocalClient
	ref                       string
	follow, keepOwners, quiet bool
	meter                     io.Writer
}

func (a *app) cpCmd() *cobra.Command {
	var c copier
	cmd := &cobra.Command{Use: "cp SOURCE DESTINATION", Short: "Copy files to or from a container",
		Long: `Copy a file or directory to or from a container, which may be stopped or a task on any node. Write one
side as CONTAINER:PATH. On the other, "-" is a tar archive on standard input or output.

As with docker cp, an existing directory receives the source under its own name, and a source that
ends in "/." stands for its content. Symbolic links never lead out of the container.`,
		Example: "  swarmnet cp site.conf shop:/etc/nginx/conf.d/\n  swarmnet cp shop:/var/log logs",
		Args:    exactly("SOURCE", "DESTINATION"), ValidArgsFunction: completeCommand,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			from, source := splitCopyArg(args[0])
			to, target := splitCopyArg(args[1])
			if (from == "") == (to == "") || source == "" || target == "" {
				return usagef("expected one CONTAINER:PATH and one local path; write ./ before a name with a colon")
			}
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			_, ref, err := a.enter(ctx, from+to)
			if err != nil {
				return err
			}
			sb, local, err := a.ops().Sandbox(ctx, ref)
			if err != nil {
				return err
			}
			c.local, c.ref, c.meter = local, string(sb.ID), io.Discard
			if m := newMeter(a.stderr); !c.quiet {
				defer m.close()
				c.meter = m
			}
			if from != "" {
				return c.download(ctx, source, localPath(target), a.stdout)
			}
			return c.upload(ctx, localPath(source), target, a.stdin)
		}}
	cmd.Flags().BoolVarP(&c.follow, "follow-link", "L", false, "if SOURCE is a symbolic link, copy its target")
	cmd.Flags().BoolVarP(&c.keepOwners, "archive", "a", false,
		"keep user and group IDs; otherwise root or you own the copies")
	cmd.Flags().BoolVarP(&c.quiet, "quiet", "q", false, "show no progress")
	return cmd
}

// splitCopyArg splits [CONTAINER:]PATH.
func splitCopyArg(arg string) (container, file string) {
	container, file, ok := strings.Cut(arg, ":")
	if !ok || container == "" || filepath.IsAbs(arg) || strings.ContainsAny(container, `/\`) {
		return "", arg
	}
	return container, file
}

func (c copier) file(name string) *pb.FileRef {
	return &pb.FileRef{Ref: c.ref, Path: filepath.ToSlash(name)}
}

// stat describes a file of the container or, with follow, the target of a symbolic link.
func (c copier) stat(ctx context.Context, name string, follow bool) (archive.CopyInfo, error) {
	m, err := c.local.StatFile(ctx, c.file(name))
	if follow && m.GetLinkTarget() != "" {
		return c.stat(ctx, m.GetLinkTarget(), false)
	}
	return archive.CopyInfo{Path: name, Exists: err == nil, IsDir: fs.FileMode(m.GetMode()).IsDir()}, err
}

func (c copier) download(ctx context.Context, source, target string, stdout io.Writer) error {
	from, err := c.stat(ctx, source, c.follow)
	if err != nil {
		return err
	}
	stream, err := c.local.ReadFiles(ctx, c.file(from.Path))
	if err != nil {
		return err
	}
	content := io.TeeReader(chunks.Reader(stream.Recv), c.meter)
	if from.Path != source { // the copy gets the link's name
		from.RebaseName = path.Base(source)
		content = archive.RebaseArchiveEntries(content, path.Base(from.Path), from.RebaseName)
	}
	if target == "-" {
		_, err := io.Copy(stdout, content)
		return err
	}
	to, err := archive.CopyInfoDestinationPath(filepath.FromSlash(target))
	if err != nil {
		return err
	}
	dir, renamed, err := archive.PrepareArchiveCopy(content, from, to)
	if err != nil {
		return fmt.Errorf("cannot copy to %s: %w", target, err)
	}
	defer renamed.Close()
	return cptar.Unpack(ctx, dir, renamed,
		&archive.TarOptions{NoLchown: !c.keepOwners, NoOverwriteDirNonDir: true, BestEffortXattrs: true})
}

func (c copier) upload(ctx context.Context, source, target string, stdin io.Reader) error {
	if source == "-" {
		return ops.WriteFiles(ctx, c.local, &pb.WriteFilesRequest{Dir: c.file(target)}, io.TeeReader(stdin, c.meter))
	}
	if runtime.GOOS == "windows" { // package archive finds no files below a relative path there, without an error
		abs, err := filepath.Abs(source)
		if err != nil {
			return err
		}
		source = filepath.ToSlash(archive.PreserveTrailingDotOrSeparator(abs, source))
	}
	from, err := archive.CopyInfoSourcePath(source, c.follow || strings.HasSuffix(source, "/"))
	if err == nil {
		err = checkReadable(from.Path)
	}
	if err != nil {
		return err
	}
	to, err := c.stat(ctx, target, true)
	if err != nil && !ops.IsNotFound(err) {
		return err
	}
	parent, entry := archive.SplitPathDirEntry(from.Path)
	options := archive.TarResourceRebaseOpts(entry, from.RebaseName)
	if !c.keepOwners {
		options.ChownOpts = &archive.ChownOpts{}
	}
	content, err := archive.TarWithOptions(parent, options)
	if err != nil {
		return err
	}
	defer content.Close()
	dir, renamed, err := archive.PrepareArchiveCopy(content, from, to)
	if err != nil {
		return fmt.Errorf("cannot copy to %s: %w", target, err)
	}
	defer renamed.Close()
	return ops.WriteFiles(ctx, c.local, &pb.WriteFilesRequest{Dir: c.file(dir)}, io.TeeReader(renamed, c.meter))
}

// checkReadable opens all files of a tree, because package archive skips those that it cannot read.
func checkReadable(root string) error {
	return filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		return f.Close()
	})
}
