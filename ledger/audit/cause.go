package audit

import "slices"

// Kind is the subject of a finding.
type Kind uint8

const (
	// Other is everything without a kind of its own.
	Other Kind = iota
	// Changed: the content of an entry is not what was signed.
	Changed
	// Unreadable: an entry cannot be read, and so not what comes after it in its file.
	Unreadable
	// Gap: entries are missing, or cannot be checked because others near them are.
	Gap
	// Chunk: the name, header or end of a file does not fit its entries.
	Chunk
	// Form: something is not written as a service writes it.
	Form
	// Signature: a signature over a root is wrong, or the root is.
	Signature
	// Signer: the ledger names no such node, member or service before.
	Signer
	// Request: what a member is said to have signed is not signed so.
	Request
	// Contradiction: the ledger said something else before.
	Contradiction
	// Private: the private part, or what only the ledger secret shows.
	Private
	// Outside: the ledger does not fit what the auditor knows from elsewhere.
	Outside
	// Owner: whose ledger it is.
	Owner
)

var kindNames = [...]string{
	"other", "changed", "unreadable", "gap", "chunk", "form", "signature", "signer", "request",
	"contradiction", "private", "outside", "owner",
}

// String returns the word used in reports.
func (k Kind) String() string { return kindNames[k] }

// canBeCause reports whether others may be consequences of the finding.
func (f *Finding) canBeCause() bool {
	return f.Kind == Changed || f.Kind == Unreadable || f.Kind == Gap
}

// explains reports whether the finding is a reason for another one. An entry that was altered
// explains all that is wrong in it. One that wrote to a service table also explains why later
// entries seem to have unknown signers, or to contradict it.
func (f *Finding) explains(other *Finding) bool {
	switch {
	case !f.canBeCause() || f.Severity == Odd && other.Severity != Odd:
		return false
	case other.Kind == Changed || other.Kind == Unreadable:
		return false
	case other.Kind == Gap:
		return f.faultSeqno == other.faultSeqno && f.hidesState &&
			(f.Kind == Unreadable || !other.hidesState)
	case f.Kind == Changed && f.faultSeqno == other.faultSeqno:
		return true
	}
	return f.hidesState && f.faultSeqno < other.faultSeqno &&
		(other.Kind == Signer || other.Kind == Contradiction)
}

// evictForCause puts a cause into a full report, in place of the last finding that cannot be a
// cause. Consequences say less than their cause.
func (r *Report) evictForCause(f Finding) {
	for i, old := range slices.Backward(r.Findings) {
		if !old.canBeCause() {
			r.Findings[i] = f
			return
		}
	}
}

// orderFindings puts causes first, the worst before all others, and consequences after their cause.
func (r *Report) orderFindings() {
	found := r.Findings
	var causes []int
	consequences := map[int][]int{} // by index of the cause
	for i := range found {
		if cause := rootCause(found, i); cause == i {
			causes = append(causes, i)
		} else {
			consequences[cause] = append(consequences[cause], i)
		}
	}
	r.Findings = make([]Finding, 0, len(found))
	for _, severity := range []Severity{Invalid, Unproven, Odd} {
		for _, i := range causes {
			if found[i].Severity == severity {
				r.appendWithConsequences(found, i, consequences[i])
			}
		}
	}
}

// rootCause returns the first cause of a finding, which may be the finding itself.
func rootCause(found []Finding, i int) int {
	for {
		j := slices.IndexFunc(found, func(f Finding) bool { return f.explains(&found[i]) })
		if j < 0 {
			return i
		}
		i = j
	}
}

// appendWithConsequences adds a cause and its consequences.
func (r *Report) appendWithConsequences(found []Finding, cause int, consequences []int) {
	at := len(r.Findings)
	r.Findings = append(r.Findings, found[cause]) // the capacity suffices, so pointers stay valid
	for _, i := range consequences {
		f := found[i]
		f.Follows = &r.Findings[at]
		r.Findings = append(r.Findings, f)
	}
}
