// Package oslimits compares what the operating system allows a node with what it can need:
// descriptors, address space, threads and mappings. The node and `concordat doctor` both use it.
// Package budget divides the memory.
package oslimits

import "fmt"

// Needs are those of a node's configuration and program.
type Needs struct {
	Sessions int64 // of all interfaces together
	// InterpreterSpace is the address space that each JavaScript interpreter reserves, or 0.
	InterpreterSpace int64
	Cores            int64
}

// Plan fits a node into its limits. A field that is 0 leaves its default as it is.
type Plan struct {
	// SessionsPerMille is the part of its configured sessions that each interface may have.
	SessionsPerMille int64
	// TablesPerStore bounds the open files of the state, and those of the index.
	TablesPerStore int
	// Handshakes bounds the connections at the peer port that are not authenticated yet.
	Handshakes   int
	Interpreters int64
	Shortages    []Shortage
}

// Shortage is one sentence about a limit that is too low, with its remedy.
type Shortage struct {
	Message string
	// IsFatal means that the node must not start.
	IsFatal bool
}

// FitSessions returns what is left of a configured number of sessions.
func (p *Plan) FitSessions(configured int) int {
	if p.SessionsPerMille == 0 {
		return configured
	}
	return max(int(int64(configured)*p.SessionsPerMille/1000), 1)
}

const (
	// reservedFiles are kept from clients: a third for each of the two stores, a twelfth for
	// handshakes, and the rest for other nodes, the ledger and snapshots.
	reservedFiles = 1536
	minOpenFiles  = 256

	// wantedInterpreters covers those that are kept between calls, and as many that run. A vote
	// needs minInterpreters: for the constitution, a ballot and the compiler.
	wantedInterpreters, minInterpreters = 256, 3
	// minOtherSpace is kept for Go's heap, its stacks and the program, or a fourth if that is more.
	minOtherSpace = 3 << 30

	// spareThreads may wait for a disk, beside two for each core.
	spareThreads   = 128
	wantedMappings = 32 * wantedInterpreters
)

// Fit returns the plan for some needs.
func (l Limits) Fit(n Needs) (p Plan) {
	p.fitFiles(l.OpenFiles, n.Sessions)
	p.fitAddressSpace(l.AddressSpace, n.InterpreterSpace)
	if wanted := 2*n.Cores + spareThreads; l.Threads < wanted {
		p.report(false, "the node may have %d threads, and exits if a slow disk takes more: allow %d, with systemd's TasksMax and LimitNPROC, `ulimit -u`, or the kubelet's podPidsLimit", l.Threads, wanted)
	}
	if l.Mappings < wantedMappings {
		p.report(false, "the node may have %d memory mappings, too few for its scripts under load: set the sysctl vm.max_map_count to at least %d", l.Mappings, wantedMappings)
	}
	return p
}

func (p *Plan) report(isFatal bool, format string, args ...any) {
	p.Shortages = append(p.Shortages, Shortage{fmt.Sprintf(format, args...), isFatal})
}

// fitFiles gives clients at most half of too few descriptors.
func (p *Plan) fitFiles(limit, sessions int64) {
	wanted := reservedFiles + sessions
	if limit >= wanted {
		return
	}
	remedy := fmt.Sprintf("allow %d, with systemd's LimitNOFILE or `ulimit -n`", wanted)
	if limit < minOpenFiles {
		p.report(true, "the node may have %d open files, too few for its ledger and peers: %s", limit, remedy)
		return
	}
	reserved := min(reservedFiles, max(limit/2, limit-sessions))
	p.TablesPerStore, p.Handshakes = int(reserved/3), int(reserved/12)
	if admitted := limit - reserved; admitted < sessions {
		p.SessionsPerMille = max(1000*admitted/sessions, 1)
		p.report(false, "the node may have %d open files, so it admits %d clients in place of %d: %s",
			limit, p.FitSessions(int(sessions)), sessions, remedy)
	}
}

func (p *Plan) fitAddressSpace(limit, each int64) {
	if limit == None || each == 0 {
		return
	}
	fitting := max(limit-max(minOtherSpace, limit/4), 0) / each
	if fitting >= wantedInterpreters {
		return
	}
	const cause = "the node may have %.1f GiB of address space, and each JavaScript interpreter reserves %d GiB that it does not use, so %s: remove that limit, which is systemd's LimitAS or `ulimit -v`, and bound its memory with MemoryMax or `ulimit -d`"
	effect := fmt.Sprintf("only %d scripts run at once", fitting)
	if p.Interpreters = fitting; fitting < minInterpreters {
		effect = "it can serve no app and count no vote"
	}
	p.report(fitting < minInterpreters, cause, float64(limit)/(1<<30), each>>30, effect)
}
