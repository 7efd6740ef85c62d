// Package oslimits compares what the operating system allows a node with what it can need:
// descriptors, address space, threads and mappings. The node and `concordat doctor` both use it.
// Package budget divides the memory.
package oslimits

import (
	"fmt"
	"sort"
)

// Needs are those of a node's configuration and program.
type Needs struct {
	Sessions []int64 // the hard cap of each interface
	// InterpreterSpace is the address space that each JavaScript interpreter reserves, or 0.
	InterpreterSpace int64
	// GovernanceInterpreters are those that applications leave to members.
	GovernanceInterpreters int64
	Cores                  int64
}

// Plan fits a node into its limits. A field that is 0 leaves its default as it is.
type Plan struct {
	// SessionsPerInterface replaces each hard cap that is above it.
	SessionsPerInterface int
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

// FitSessions returns what is left of an interface's caps.
func (p *Plan) FitSessions(soft, hard int) (int, int) {
	most := p.SessionsPerInterface
	if most == 0 || hard <= most {
		return soft, hard
	}
	return min(soft, max(most-1-most/100, 1)), most
}

const (
	// reservedFiles are kept from clients: a third for each of the two stores, a twelfth for
	// handshakes, and the rest for other nodes, the ledger and snapshots.
	reservedFiles = 1536
	minOpenFiles  = 256

	// wantedInterpreters covers those that are kept between calls, and as many that run.
	wantedInterpreters = 256
	// minOtherSpace is kept for Go's heap, its stacks and the program, or a fourth if that is more.
	minOtherSpace = 3 << 30

	// spareThreads may wait for a disk, beside two for each core.
	spareThreads   = 128
	wantedMappings = 32 * wantedInterpreters
)

// Fit returns the plan for some needs.
func (l Limits) Fit(n Needs) (p Plan) {
	p.fitFiles(l.OpenFiles, n.Sessions)
	p.fitAddressSpace(l.AddressSpace, n.InterpreterSpace, n.GovernanceInterpreters)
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
func (p *Plan) fitFiles(limit int64, caps []int64) {
	sessions := sumUpTo(caps, None)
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
		// The largest caps give way first, so that an operator's small interface keeps its own.
		p.SessionsPerInterface = max(1, sort.Search(int(admitted), func(each int) bool {
			return sumUpTo(caps, int64(each)+1) > admitted
		}))
		p.report(false, "the node may have %d open files, so it admits %d clients in place of %d: %s",
			limit, sumUpTo(caps, int64(p.SessionsPerInterface)), sessions, remedy)
	}
}

// sumUpTo adds numbers, each as far as it is below a bound.
func sumUpTo(numbers []int64, bound int64) (sum int64) {
	for _, n := range numbers {
		sum += min(n, bound)
	}
	return sum
}

func (p *Plan) fitAddressSpace(limit, each, kept int64) {
	if limit == None || each == 0 {
		return
	}
	fitting := max(limit-max(minOtherSpace, limit/4), 0) / each
	if fitting >= wantedInterpreters {
		return
	}
	const cause = "the node may have %.1f GiB of address space, and each JavaScript interpreter reserves %d GiB that it does not use, so %s: remove that limit, which is systemd's LimitAS or `ulimit -v`, and bound its memory with MemoryMax or `ulimit -d`"
	effect := fmt.Sprintf("the app has only %d at once", fitting-kept)
	if p.Interpreters = fitting; fitting <= kept {
		effect = "it can serve no app and count no vote"
	}
	p.report(fitting <= kept, cause, float64(limit)/(1<<30), each>>30, effect)
}
