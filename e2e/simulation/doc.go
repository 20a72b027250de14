// Package simulation runs whole clusters in virtual time, and judges them. README.md says what is real in them, what is
// a model, and how to run, replay and shrink a seed.
package simulation
