//go:build linux && !client

package cli

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// probeCmd returns the hidden measuring commands for `lab demo` and the end-to-end tests.
func (a *app) probeCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "probe", Short: "Send test traffic, for the demo and the tests", Hidden: true})
	write := func(v any) error { return json.NewEncoder(a.stdout).Encode(v) }
	var (
		count, port  int
		most         int
		octets, pace int64
		rate         float64
		duration     time.Duration
		timeout      time.Duration // of each request of many
		patience     time.Duration // of one request
	)
	ask := &cobra.Command{Use: "ask URL…", Args: atLeast("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		return write(probe.Repeat(cmd.Context(), args, count, patience))
	}}
	ask.Flags().IntVar(&count, "count", 1, "requests in all, the URLs in turn")
	load := &cobra.Command{Use: "load URL…", Args: atLeast("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), duration)
		defer cancel()
		return probe.Load(ctx, a.stdout, args, rate, most, timeout)
	}}
	load.Flags().Float64Var(&rate, "rate", 100, "requests a second")
	load.Flags().IntVar(&most, "most", 0, "pause while this many requests are unanswered; 0: never")
	load.Flags().DurationVar(&duration, "duration", time.Minute, "how long")
	var (
		parallel  int
		floodRate float64
		udpPort   int
	)
	flood := &cobra.Command{Use: "flood URL…", Args: atLeast("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		return probe.Flood(cmd.Context(), a.stdout, args, parallel, floodRate, timeout)
	}}
	flood.Flags().Float64Var(&floodRate, "rate", 500, "requests a second; 0: as many as are answered")
	flood.Flags().IntVar(&parallel, "parallel", 50, "clients at once, every other over a connection that it keeps")
	fetch := &cobra.Command{Use: "fetch URL", Args: exactly("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		return write(probe.Fetch(cmd.Context(), args[0], octets, pace))
	}}
	fetch.Flags().Int64Var(&octets, "octets", 0, "bytes that must come")
	fetch.Flags().Int64Var(&pace, "pace", 0, "bytes a second at most; 0: as they come")
	var every time.Duration
	hold := &cobra.Command{Use: "hold URL", Args: exactly("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), duration)
		defer cancel()
		return probe.Hold(ctx, a.stdout, args[0], count, every, timeout)
	}}
	hold.Flags().IntVar(&count, "count", 1, "connections")
	hold.Flags().DurationVar(&every, "every", time.Second, "time between two requests over each")
	hold.Flags().DurationVar(&duration, "duration", time.Minute, "how long")
	same := &cobra.Command{Use: "sameport URL…", Args: atLeast("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		return write(probe.SamePort(cmd.Context(), args, port, patience))
	}}
	same.Flags().IntVar(&port, "port", 20000, "local port of every connection")
	udp := &cobra.Command{Use: "udp HOST:PORT…", Args: atLeast("HOST:PORT"), RunE: func(cmd *cobra.Command, args []string) error {
		var out []probe.Reply
		for _, addr := range args {
			out = append(out, probe.AskUDP(cmd.Context(), addr, udpPort, patience))
		}
		return write(out)
	}}
	udp.Flags().IntVar(&udpPort, "port", 0, "local port; 0: any")
	for _, c := range []*cobra.Command{load, flood, hold} {
		c.Flags().DurationVar(&timeout, "timeout", 2*time.Second, "of one request")
	}
	for _, c := range []*cobra.Command{ask, same, udp} { // an answer that is late on a busy machine is an answer
		c.Flags().DurationVar(&patience, "timeout", 20*time.Second, "of one request")
	}
	serve := &cobra.Command{Use: "serve", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		return probe.Serve(cmd.Context(), port)
	}}
	serve.Flags().IntVar(&port, "port", 80, "TCP port")
	get := &cobra.Command{Use: "get URL", Args: exactly("URL"), RunE: func(cmd *cobra.Command, args []string) error {
		return probe.Get(cmd.Context(), a.stdout, args[0], 5*time.Minute)
	}}
	cmd.AddCommand(a.probeClientsCmd())
	cmd.AddCommand(a.probeDNSCmds()...)
	cmd.AddCommand(ask, load, flood, hold, fetch, same, serve, get, udp, a.probeWritesCmd(), a.probeGossipCmd(), a.probeBalancerCmd())
	return cmd
}
