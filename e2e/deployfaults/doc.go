// Package deployfaults tests deploys that meet a fault at a random call. The client with its failover and the three
// managers are the real code, and talk over loopback. The workers only act their workloads out, and these say whether a
// deploy's result was true.
//
// A seed chooses the files, the fault and its moment. The order of goroutines is left to chance, so repeat a seed with
// -count to see its failure again.
package deployfaults
