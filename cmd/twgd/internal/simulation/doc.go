// Package simulation tests whole clusters on the virtual clock of testing/synctest. Real nodes and commands run against
// a Kafka broker, a network and a bucket in memory, while a seed draws what operators do and what fails.
// The expected rows come from the producers' ledger. See docs/internals/simulation.md.
package simulation
