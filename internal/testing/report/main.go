// Command report reads the output of `go test -json` and prints what `go test` would: a line for each package, and the
// output of the tests that failed. It adds the tests that took long, and the skips that skips.go does not list.
//
//	go test -json ./... | go run ./internal/testing/report [-strict] [-extra FILE]
//
// Other lines are copied, and checked as the output of `go test -v`. The exit status is 1 if a test failed, if none
// ran, or if -strict is given and a skip is not listed.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	var o options
	flag.BoolVar(&o.strict, "strict", false, "fail if a skip is not listed")
	flag.Func("extra", "append the tests for make test-extra to this `file`", func(name string) (err error) {
		o.extra, err = os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		return err
	})
	flag.Parse()
	if err := run(os.Stdin, os.Stdout, o); err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
		os.Exit(1)
	}
}
