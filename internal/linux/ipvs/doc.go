// Package ipvs reads the IPVS services (ipvsadm(8)) of one network namespace and changes them to a desired state.
// Table, Diff and Retired are pure. Conn accesses the kernel.
package ipvs
