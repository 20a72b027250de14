//go:build !linux || client

// Command swarmnet is the admin CLI. The daemon and the lab need Linux.
package main

import (
	"context"
	"os"

	"github.com/swarmnet/swarmnet/cmd/internal/cli"
)

func main() { os.Exit(cli.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }
