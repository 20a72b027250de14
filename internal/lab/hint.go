package lab

// DefaultName is the name of a lab if none is given.
const DefaultName = "lab"

// CommandLine returns the command line of a `swarmnet lab` subcommand for the lab with a name.
func CommandLine(name, verb string) string {
	if name == DefaultName {
		return "swarmnet lab " + verb
	}
	return "swarmnet lab --name " + name + " " + verb
}

// NodeEnv is the variable that has the node's name for the programs in a lab.
const NodeEnv = "SWARMNET_LAB_NODE"
