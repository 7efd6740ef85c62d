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
	// the ledger itself names, and anybody can write such a ledger.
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
	case !r.has(seqno):
		return Unknown
	case seqno > r.LastSigned.Seqno:
		verdict = Unsigned
	case seqno > r.proven:
		verdict = Unknown
	}
	for _, d := range r.doubts {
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
	// the places where a verdict may change
	turns := []ledger.Seqno{first, r.LastSigned.Seqno + 1, r.proven + 1}
	for _, d := range r.doubts {
		turns = append(turns, d.first, d.last+1)
	}
	for _, f := range r.Files {
		turns = append(turns, f.First, f.Last()+1)
	}
	slices.Sort(turns)
	for _, at := range slices.Compact(turns) {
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

// has reports whether an entry was read.
func (r *Report) has(seqno ledger.Seqno) bool {
	i := sort.Search(len(r.Files), func(i int) bool { return r.Files[i].First > seqno })
	return i > 0 && seqno <= r.Files[i-1].Last()
}

// doubt is a stretch that is not proven, although a later entry is signed.
type doubt struct {
	first, last ledger.Seqno
	verdict     Verdict
}

// maxDoubts bounds the stretches. Everything after them is then unknown.
const maxDoubts = 1 << 12

func (r *Report) doubt(first, last ledger.Seqno, v Verdict) {
	if n := len(r.doubts); n == maxDoubts {
		r.doubts[n-1] = doubt{min(first, r.doubts[n-1].first), ^ledger.Seqno(0), Unknown}
		return
	}
	r.doubts = append(r.doubts, doubt{first, last, v})
}

// ending is the last signature before a gap in what is known of the tree.
type ending struct {
	at      ledger.Seqno
	by      Voucher
	service *x509.Certificate
}

// unlinked notes that the next signed tree is not known to continue the one of a signature.
func (r *Report) unlinked(s *signature) {
	e := ending{s.id.Seqno, s.by, s.service}
	if n := len(r.breaks); n > 0 && r.breaks[n-1].by == e.by && r.breaks[n-1].service == e.service {
		r.breaks[n-1] = e
		return
	}
	r.breaks = append(r.breaks, e)
}

// taken notes the last good signature, which vouches for all entries that its tree is known to
// continue. Those before a gap need an earlier signature by the same service itself.
func (r *Report) taken(last *signature) {
	r.proven = last.id.Seqno
	for _, e := range r.breaks {
		if e.by != ByService || !sameKey(e.service, last.service) {
			r.doubt(1, e.at, Unknown)
		}
	}
}

// foreign notes that the last signature does not prove the ledger to be the trusted service's.
// Entries up to its own last signature still are.
func (r *Report) foreign(l lastWord, trusted *x509.Certificate) {
	r.proven = 0
	if sameKey(l.signer, trusted) {
		r.proven = l.own.Seqno
	}
}
