package ownlabels

import "github.com/swarmnet/swarmnet/model"

// Extension is a setting of a service that Docker lacks, with its name in each place where users write it.
type Extension struct {
	Flag string // of `service create`
	Key  string // under x-swarmnet in a stack file
	// Label is the service label by which Docker's clients write the setting. An extension gets no label after its
	// release, because files that already have such a label would deploy something else.
	Label string
}

// Extensions returns all extensions. docs/reference/stack-rules.md has the same table.
func Extensions() []Extension {
	return []Extension{
		{"--allow-from", "allow-from", model.LabelAllowFrom},
		{"--allow-to", "allow-to", model.LabelAllowTo},
		{"--drain-delay", "drain-delay", model.LabelDrainDelay},
		{"--affinity", "affinity", model.LabelAffinity},
		{"--prefer", "prefer", model.LabelPrefer},
		{"--balance", "balance", model.LabelBalance},
		{"--on-node-loss", "on-node-loss", ""},
		{"--fence-after", "fence-after", ""},
		{"--keep-addresses", "keep-addresses", ""},
		{"--health-tcp", "health-tcp", ""},
		{"--health-http", "health-http", ""},
		{"--on-unhealthy", "on-unhealthy", ""},
		{"--secret", "secret-env", ""},
		{"--network", "network-mode", ""},
	}
}

// Settings returns the labels that stand for fields of a ServiceSpec. The translation of Docker's specs moves them into
// these fields, so they have no effect among the labels of a ServiceSpec.
func Settings() (labels []string) {
	for _, e := range Extensions() {
		if e.Label != "" {
			labels = append(labels, e.Label)
		}
	}
	return labels
}

// Flag returns the flag of `service create` for one of Settings.
func Flag(label string) string {
	for _, e := range Extensions() {
		if e.Label == label {
			return e.Flag
		}
	}
	return ""
}
