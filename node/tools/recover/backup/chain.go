// chain.go decides which chunks of a ledger with gaps are the service's. It does no I/O.

package backup

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
	"concordat/ledger/keys"
	"concordat/ledger/snapshot"
)

// auditedChunk is a chunk that agrees with itself. One that is not Committed is the tail.
type auditedChunk struct {
	chunk.Name
	size   int64
	lastID ledger.TxID
	// rootBefore is over all entries before the chunk, and root over those and its own.
	rootBefore, root ledger.Digest
	startsLedger     bool
	// service is the certificate of the service at its end, and serviceKey the id of its key.
	// signed tells whether that service vouches for the last signature.
	service, serviceKey string
	signed              bool
	// predecessors are the ids of the keys of earlier services that it names.
	predecessors []string
	evidence     []snapshot.ExpectedEvidence
	// keyringRecord is the last one that it writes, zero for none.
	keyringRecord keyring.Record
	// atLeast is the transaction that it has in the place of Check.AtLeast.
	atLeast ledger.TxID
	// signedAt is the time of the last signature of a tail, zero if it does not say.
	signedAt time.Time
	// err is why proveChunks does not take it for the service's.
	err error
}

// serviceSet has the certificates of services by the ids of their keys, "" if only that is known.
type serviceSet map[string]string

func (s serviceSet) add(cert string) {
	if key := keyOf(cert); key != "" {
		s[key] = cert
	}
}

func (s serviceSet) addKeys(ids []string) {
	for _, key := range ids {
		if _, ok := s[key]; !ok {
			s[key] = ""
		}
	}
}

func (s serviceSet) signed(c *auditedChunk) bool {
	_, ok := s[c.serviceKey]
	return ok && c.signed
}

// keyOf returns the id of the key in a PEM certificate, "" if it is none.
func keyOf(text string) string {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}

var (
	errUnproven = errors.New("no file shows that it is of this service; if a recovery lies between, give ca_cert.pem or the certificate of its time")
	errUnlinked = fmt.Errorf("%w: it is not the file that the next one continues", ErrRefused)
)

// proveChunks sets err of each chunk. One that a proven chunk follows must have the root which that
// one continues. Any other needs the signature of a trusted service. The services that proven
// chunks name become trusted.
func proveChunks(list []*auditedChunk, trusted serviceSet) {
	var next *auditedChunk
	for _, c := range slices.Backward(list) {
		isFollowed := next != nil && next.First == c.Last+1
		switch {
		case isFollowed && next.rootBefore != c.root:
			c.err = errUnlinked
		case !isFollowed && !trusted.signed(c):
			c.err = errUnproven
		default:
			c.err, next = nil, c
			trusted[c.serviceKey] = c.service
			trusted.addKeys(c.predecessors)
		}
	}
}

// findProven returns the proven chunk with an entry, or nil.
func findProven(list []*auditedChunk, seqno ledger.Seqno) *auditedChunk {
	i, _ := slices.BinarySearchFunc(list, seqno, func(c *auditedChunk, s ledger.Seqno) int {
		if c.Last < s {
			return -1
		}
		return 1
	})
	if i == len(list) || list[i].First > seqno || list[i].err != nil {
		return nil
	}
	return list[i]
}

// lastRecoverable returns the newest chunk that a recovery reaches without a gap, from the
// first entry or from one of the snapshots. It returns nil if there is none.
func lastRecoverable(list []*auditedChunk, snapshots []snapshot.Name) (last *auditedChunk) {
	evidenceAfter := map[ledger.Seqno]ledger.Seqno{} // a snapshot ends a chunk
	for _, n := range snapshots {
		evidenceAfter[n.Seqno] = n.Evidence
	}
	var end, needed ledger.Seqno // of this run of chunks, and how far it must go; 0: no start
	for _, c := range list {
		if c.err != nil {
			continue
		}
		if c.First != end+1 || needed == 0 {
			needed = evidenceAfter[c.First-1]
		}
		if c.First == 1 {
			needed = c.First
		}
		end = c.Last
		if needed != 0 && needed <= end {
			last = c
		}
	}
	return last
}

// findGaps returns the ranges from first to last that none of the sorted files has.
func findGaps(files []chunk.Name, first, last ledger.Seqno) (gaps []chunk.Name) {
	for _, n := range files {
		if n.First > first {
			gaps = append(gaps, chunk.Name{First: first, Last: n.First - 1, Committed: true})
		}
		first = max(first, n.Last+1)
	}
	if first <= last {
		gaps = append(gaps, chunk.Name{First: first, Last: last, Committed: true})
	}
	return gaps
}
