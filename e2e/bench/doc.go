// Command bench compares swarmnet with manually created setups. Both run side by side on the lab, and the results are
// ratios, because absolute values of a shared machine vary. `make bench` runs all scenarios, and RESULTS.md has the
// results.
package main
