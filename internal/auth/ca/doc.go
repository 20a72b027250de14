// Package ca has the certificate authority of a cluster and its use by nodes: the root, join tokens, node identities on
// disk, TLS settings, joining and renewal.
//
// The subject of a certificate has the node's id in CN, the role in OU (swarmnet-manager, swarmnet-worker or
// swarmnet-admin) and the cluster's id in O. Only managers' certificates have the DNS name from ServerName, so that a
// worker cannot pose as a manager. Every key is ECDSA P-256, except that of an external root. The minimum version of
// TLS is 1.3.
//
// A node's id is derived from its public key. So managers still recognise a node with an expired certificate. It may
// renew the certificate while it is a member. See verify.go.
//
// A joining node only has its token, which contains a digest of the root certificate. During the TLS handshake, before
// the node sends anything, it checks that the manager's certificate chain ends in that root.
//
// In a rotation, the old root signs a cross certificate for the new one. Nodes show these in each handshake, so that a
// node with an older root accepts them. It then renews its certificate, and gets the new root with it. See trust.go.
package ca
