// Command witness is the program in the containers of `bench convergence`. It is separate from bench, because an image
// needs a static program, and a large one takes longer to start and to die.
//
//	witness task LOG SUBNET DELAY    listens after a random time between DELAY/6 and DELAY
//	witness client DIRECTORY         resolves the watched service, and connects to its tasks
//
// The variable NODE names the node.
package main

import (
	"errors"
	"fmt"
	"os"
)

// taskPort is the port on which tasks listen.
const taskPort = "80"

func main() {
	fmt.Fprintln(os.Stderr, "witness:", run(os.Args[1:]))
	os.Exit(1)
}

// run returns only after a failure.
func run(args []string) error {
	node := os.Getenv("NODE")
	switch {
	case len(args) == 4 && args[0] == "task":
		return runTask(node, args[1], args[2], args[3])
	case len(args) == 2 && args[0] == "client":
		return runClient(node, args[1])
	}
	return errors.New("expected `task LOG SUBNET DELAY` or `client DIRECTORY`")
}
