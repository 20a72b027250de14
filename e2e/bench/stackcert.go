package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	labs "github.com/swarmnet/swarmnet/internal/lab"
)

const stackCertMethod = `A client deploys a new stack of 100 services without replicas over mTLS, and removes it again.
An operator and the holder of a certificate for that stack take turns, beside another stack of 100 services.
Each figure is the time of the deploy.`

// stackCertCosts compares the deploys of an operator with those under a certificate for one stack.
func stackCertCosts(ctx context.Context, _ *lab, out io.Writer) error {
	const rounds, services = 41, 100
	l, err := labs.Up(ctx, labs.Config{
		Name: fmt.Sprint("bench-certs-", os.Getpid()), Binary: os.Getenv("SWARMNET_BIN"), Managers: 1, Bound: true,
	})
	if err != nil {
		return err
	}
	defer l.Down()
	s := &scripts{Lab: l, ctx: ctx}
	file := []string{"services:"}
	for i := range services {
		file = append(file, fmt.Sprintf("  s%d: {image: localhost/app:1, environment: [A=b], deploy: {replicas: 0}}", i))
	}
	const deploy = " stack deploy --detach --resolve-image never -c stack.yml "
	s.text("n1", "echo '"+strings.Join(file, "\n")+"' >stack.yml; swarmnet"+deploy+`other
		swarmnet cluster admin-cert --name operator --role operator -o operator
		swarmnet cluster admin-cert --name holder --stack shop -o holder`)
	fmt.Fprintln(out, stackCertMethod)
	for _, others := range []int{0, 1000} {
		s.text("n1", fmt.Sprintf("for i in $(seq %d); do swarmnet cluster admin-cert --name c$i --stack s$i -o c$i; done", others))
		times := map[string]sample{}
		for round := range 2 * rounds {
			who := []string{"operator", "holder", "holder", "operator"}[round%4]
			client := fmt.Sprintf("swarmnet --host %s:4747 --cert-path %s", l.Addr("n1"), who)
			times[who] = append(times[who], 1000*s.seconds("n1", client+deploy+"shop"))
			s.text("n1", client+" stack rm shop")
		}
		if s.err != nil {
			return s.err
		}
		fmt.Fprintf(out, "\nbeside %d other certificates for stacks:\n\n", others)
		table(out, row{"the operator", "ms", times["operator"]}, row{"the holder", "ms", times["holder"]},
			row{"  against the operator", "×", ratios(times["holder"], times["operator"])})
	}
	return nil
}
