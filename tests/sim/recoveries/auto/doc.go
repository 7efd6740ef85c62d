// Package auto has a seeded model of the protocol in node/cluster/recovery/DESIGN.md: a service
// with command.type Auto comes back by itself, and its members' followers approve that.
//
// One to five seats and three to five followers run in virtual time. The power fails after any
// step. Machines are late or dead, and lose their disks or get older ones. The network splits.
// Operators run a second node from a copy of their disk, or code that is not listed. Followers are
// behind, down or restored from a backup. Members change, and vote by hand on a service that
// Recover began.
//
// Raft, disks and signatures are modelled. The decisions are the product's: node/cluster/boot, the
// seats in governance/tables, governance/approval, governance/electorate and ledger/witness. The
// members have voted for approvals, a certificate authority and the replacement of dead nodes.
// Rekeys, sealing and torn files are not modelled.
//
// The model judges the design's invariants by what happened, not by what the product noted. After
// the faults the service must open with all seats, or wait for a reason that the design names. In
// a fifth of the seeds one fault lasts instead, such as a wrong clock or a node that cannot be
// joined. Then the other nodes must serve within a minute. A disk that freezes at any step of a
// restart or a recovery costs at most three election timeouts more than a machine that is off.
//
//	go test ./tests/sim/recoveries/auto -run TestSeeds -seeds 100000
//	go test ./tests/sim/recoveries/auto -run TestSeeds -seed 17 -v
package auto
