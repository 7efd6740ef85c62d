package audit

import (
	"crypto/x509"
	"slices"
	"sort"

	"concordat/ledger"
)

// Verdict is what an audit shows about one transaction.
type Verdict uint8

const (
	// Unknown: the files do not have the transaction, or nothing shows whose it is.
	Unknown Verdict = iota
	// Unsigned: no good signature covers it yet.
	Unsigned
	// Altered: its content is not what was signed.
	Altered
	// Proven: it is what the service signed. Without Options.ServiceCert this is the service that
	// the ledger itself names, and anybody can write such a ledger. A primary signs before the
	// commit, so this does not say that it was committed: see Report.Committed.
	Proven
)

// String returns the word used in reports.
func (v Verdict) String() string {
	return [...]string{"unknown", "unsigned", "altered", "proven"}[v]
}

// Of returns the verdict on one transaction. What is wrong with others does not matter to it.
func (r *Report) Of(seqno ledger.Seqno) Verdict {
	verdict := Proven
	switch {
	case !r.hasEntry(seqno):
		return Unknown
	case seqno > r.LastSigned.Seqno:
		verdict = Unsigned
	case seqno > r.provenThrough:
		verdict = Unknown
	}
	for _, d := range r.unprovenRanges {
		if seqno < d.first || seqno > d.last {
			continue
		}
		if verdict = d.verdict; verdict == Altered {
			break
		}
	}
	return verdict
}

// Stretch is a run of entries with one verdict.
type Stretch struct {
	First, Last ledger.Seqno
	Verdict     Verdict
}

// Stretches returns the verdicts on all entries, from the first to the last that was read.
func (r *Report) Stretches() (list []Stretch) {
	first, last := r.First.Seqno, r.Last.Seqno
	// the seqnos at which a verdict may change
	boundaries := []ledger.Seqno{first, r.LastSigned.Seqno + 1, r.provenThrough + 1}
	for _, d := range r.unprovenRanges {
		boundaries = append(boundaries, d.first, d.last+1)
	}
	for _, f := range r.Files {
		boundaries = append(boundaries, f.First, f.Last()+1)
	}
	slices.Sort(boundaries)
	for _, at := range slices.Compact(boundaries) {
		if at < first || at > last || at == 0 {
			continue
		}
		if n := len(list); n > 0 {
			list[n-1].Last = at - 1
		}
		if v := r.Of(at); len(list) == 0 || list[len(list)-1].Verdict != v {
			list = append(list, Stretch{First: at, Verdict: v})
		}
	}
	if n := len(list); n > 0 {
		list[n-1].Last = last
	}
	return list
}

// SoundFrom returns where the entries before one begin that are neither altered nor unknown. Only
// those tell what a row was before it.
func (r *Report) SoundFrom(seqno ledger.Seqno) ledger.Seqno {
	from := r.First.Seqno
	for _, s := range r.Stretches() {
		if s.First < seqno && (s.Verdict == Altered || s.Verdict == Unknown) {
			from = min(s.Last+1, seqno)
		}
	}
	return from
}

// hasEntry reports whether an entry was read.
func (r *Report) hasEntry(seqno ledger.Seqno) bool {
	i := sort.Search(len(r.Files), func(i int) bool { return r.Files[i].First > seqno })
	return i > 0 && seqno <= r.Files[i-1].Last()
}

// unprovenRange is a range of entries that are not proven, although a later entry is signed.
type unprovenRange struct {
	first, last ledger.Seqno
	verdict     Verdict
}

// maxUnprovenRanges bounds the ranges in a report. Everything after them is then unknown.
const maxUnprovenRanges = 1 << 12

func (r *Report) markUnproven(first, last ledger.Seqno, v Verdict) {
	if n := len(r.unprovenRanges); n == maxUnprovenRanges {
		r.unprovenRanges[n-1] = unprovenRange{
			min(first, r.unprovenRanges[n-1].first), ^ledger.Seqno(0), Unknown,
		}
		return
	}
	r.unprovenRanges = append(r.unprovenRanges, unprovenRange{first, last, v})
}

// treeBreak is the last signature before a gap in what is known of the tree.
type treeBreak struct {
	seqno   ledger.Seqno
	by      Voucher
	service *x509.Certificate
}

// addTreeBreak notes that the next signed tree is not known to continue the one of a signature.
func (r *Report) addTreeBreak(s *verifiedSignature) {
	e := treeBreak{s.id.Seqno, s.by, s.service}
	if n := len(r.treeBreaks); n > 0 && r.treeBreaks[n-1].by == e.by &&
		r.treeBreaks[n-1].service == e.service {
		r.treeBreaks[n-1] = e
		return
	}
	r.treeBreaks = append(r.treeBreaks, e)
}

// markProven records the last verified signature, which vouches for all entries that its tree is
// known to continue. Those before a gap need an earlier signature by the same service itself.
func (r *Report) markProven(last *verifiedSignature) {
	r.provenThrough = last.id.Seqno
	for _, e := range r.treeBreaks {
		if e.by != ByService || !sameKey(e.service, last.service) {
			r.markUnproven(1, e.seqno, Unknown)
		}
	}
}

// limitToTrustedService notes that the last signature does not prove the ledger to be the trusted
// service's. Entries up to its own last signature still are.
func (r *Report) limitToTrustedService(l ownershipClaim, trusted *x509.Certificate) {
	r.provenThrough = 0
	if sameKey(l.signer, trusted) {
		r.provenThrough = l.lastServiceSigned.Seqno
	}
}
