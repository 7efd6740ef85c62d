// Package founding has a model of a founding (docs/spec/founding.md, Restarts) in virtual time.
//
// Each change of a disk, of a node's state or of a member's folder is one step. For one, two, three
// and five organisations, each set of nodes restarts after each step. For up to three, a second
// restart follows after each later step; for three, only SOAK=1 tries all of those. The founding
// must then end in one open service, which all members trust and all nodes have joined. In seeded
// runs, the founder also keeps old attempts running, and leads the members to new ones. At most one
// of them may then open.
//
// The nodes' decisions are those of node/cluster/boot. Raft, disks, signatures and the members'
// commands are modelled, and members approve each recovery. tests/e2e/founding restarts real
// processes.
package founding
