package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/util/textfile"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) clusterCACmd() *cobra.Command {
	var (
		root           rootFlags
		w              waitFlags
		rotate, pretty bool
		format         string
	)
	cmd := &cobra.Command{Use: "ca", Short: "Show or replace the cluster's root certificate", Args: exactly()}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, name := range []string{"ca-cert", "ca-key", "detach", "timeout"} {
			if !rotate && cmd.Flags().Changed(name) {
				return usagef("--%s needs --rotate", name)
			}
		}
		if rotate {
			// A mistake in a template would only show after the rotation.
			if err := checkJSONFlag(format); err != nil {
				return err
			}
			if err := root.read(cmd); err != nil {
				return err
			}
		}
		if pretty && format != "" {
			return usagef("--pretty and --format are mutually exclusive")
		}
		var s rootStatus
		var err error
		if rotate {
			s, err = a.rotateRoot(cmd.Context(), root, w)
		} else {
			s, err = a.rootStatus(cmd.Context())
		}
		switch {
		case err != nil:
			return err
		case pretty:
			a.showRoot(s)
			return nil
		case format != "":
			return a.showObjects([]view.Value{view.Of(s)}, format, false)
		}
		_, err = fmt.Fprint(a.stdout, s.Certificate)
		return err
	}
	root.add(cmd)
	fl := cmd.Flags()
	fl.BoolVar(&rotate, "rotate", false, "replace the root, the certificates of all nodes and the join tokens")
	fl.BoolVarP(&w.detach, "detach", "d", false, "do not wait for the nodes")
	a.addTimeoutFlag(cmd)
	fl.BoolVarP(&w.quiet, "quiet", "q", false, "show no progress")
	fl.BoolVar(&pretty, "pretty", false, "describe the root and its rotation instead of printing it")
	fl.StringVar(&format, "format", "", "json, or a Go template")
	return cmd
}

// rootFlags name an external root or intermediate.
type rootFlags struct {
	certFile, keyFile string
	cert, key         []byte // set by read
}

func (f *rootFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.certFile, "ca-cert", "", "PEM file with your own root or intermediate certificate")
	cmd.Flags().StringVar(&f.keyFile, "ca-key", "", "PEM file with the private key of --ca-cert")
}

// read reads and checks the files, if the flags were given.
func (f *rootFlags) read(cmd *cobra.Command) error {
	if !cmd.Flags().Changed("ca-cert") && !cmd.Flags().Changed("ca-key") {
		return nil
	}
	if f.certFile == "" || f.keyFile == "" {
		return usagef("--ca-cert and --ca-key both need a file, because the managers sign the certificates of nodes")
	}
	cert, err := textfile.Read(f.certFile)
	if err != nil {
		return fmt.Errorf("--ca-cert needs a PEM file: %w", err)
	}
	key := cert // a pipe can only be read once
	if f.keyFile != f.certFile {
		if key, err = textfile.Read(f.keyFile); err != nil {
			return fmt.Errorf("--ca-key needs a PEM file: %w", err)
		}
	}
	c, err := ca.External([]byte(cert), []byte(key), time.Now())
	f.cert, f.key = c.RootCert, c.RootKey
	return err
}

// rootStatus is the output of `cluster ca --format`.
type rootStatus struct {
	ca.RootInfo
	Certificate string
	Rotations   uint32 // that have ended
	Rotating    bool
	Nodes       int
	Awaited     []string // nodes that are up, and have yet to take the current step of a rotation
	Absent      []string // nodes that are down, and have an older root
}

func (a *app) rootStatus(ctx context.Context) (s rootStatus, err error) {
	control, err := a.control(ctx)
	if err != nil {
		return s, err
	}
	cluster, err := control.GetCluster(ctx, &pb.GetClusterRequest{})
	if err != nil {
		return s, err
	}
	nodes, _, err := ops.ListNodes(ctx, control)
	if err != nil {
		return s, err
	}
	c := wire.CAFromProto(cluster.GetCa())
	s.Certificate, s.Rotations, s.Rotating = string(c.RootCert), c.Stage/2, c.Rotating()
	for _, m := range nodes {
		n, err := wire.NodeFromProto(m)
		switch {
		case err != nil:
			return s, err
		case c.Awaits(n):
			s.Awaited = append(s.Awaited, n.Name())
		case c.Missed(n) > 0:
			s.Absent = append(s.Absent, n.Name())
		}
		s.Nodes++
	}
	slices.Sort(s.Awaited)
	slices.Sort(s.Absent)
	s.RootInfo, err = ca.Describe(c.RootCert)
	return s, err
}

func (a *app) showRoot(s rootStatus) {
	origin := "made by the cluster"
	if s.External {
		origin = "external, issued by " + s.Issuer
	}
	for _, row := range [][2]string{
		{"Subject", s.Subject}, {"Origin", origin}, {"SHA-256", s.Fingerprint},
		{"Expires", s.NotAfter.UTC().Format(time.RFC3339)}, {"Rotations", fmt.Sprint(s.Rotations)},
		{"State", s.progress()},
	} {
		fmt.Fprintf(a.stdout, "%-11s%s\n", row[0]+":", printable(row[1]))
	}
}
