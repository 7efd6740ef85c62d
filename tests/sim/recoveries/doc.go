// Package recoveries has a seeded model of a service that is lost and recovered again and again.
//
// Three machines lose power, come back in part, and lose their disks or get older ones. The service
// is reopened by members (with shares, with a vote and a sealed secret, or from a snapshot alone)
// or by the nodes (with or without a majority). Each member's follower is current, behind, stuck or
// absent. Ledgers, disks and people are modelled. The decisions are the product's: the election
// (node/cluster/boot), the choice of a copy (node/tools/recover/recoveryplan) and the followers'
// guard (ledger/witness).
//
// The package auto models command.type Auto, and openings by approvals.
//
// No service may open without a committed transaction, unless a member accepted that loss or a
// manual names that risk. The model judges this by what happened, not by what the product noted.
//
//	go test ./tests/sim/recoveries -run TestSeeds -seeds 100000
//	go test ./tests/sim/recoveries -run TestSeeds -seed 17 -v
package recoveries
