// Package ingress computes the published ports of a node and the virtual IPs of services. Its functions are
// pure and return Mesh and VIPs, which package ingress/kernel applies.
package ingress
