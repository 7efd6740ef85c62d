package explorer

import (
	"context"
	"encoding/hex"
	"strings"

	"concordat/governance/history"
	"concordat/ledger"
)

// Limits of a search.
const (
	maxHits     = 50
	minIDPrefix = 8 // of an id
)

// Search finds a transaction by its id, its claims digest or a key that it wrote to a public table,
// a proposal by its id, and a member by id or name. Ids may be shortened to eight digits.
func (x *Explorer) Search(ctx context.Context, query string) ([]Hit, error) {
	query, hits := strings.TrimSuffix(strings.TrimSpace(query), "…"), []Hit{}
	if query == "" {
		return hits, nil
	}
	if id, err := ledger.ParseTxID(query); err == nil {
		e, err := x.readEntry(ctx, id.Seqno)
		if e != nil && e.ID() == id {
			hits = append(hits, x.transactionHit(id.Seqno, e))
		}
		return hits, err
	}
	hits = append(hits, x.searchGovernance(query)...)
	var digest ledger.Digest
	n, err := hex.Decode(digest[:], []byte(query[:min(len(query), 2*len(digest))]))
	isDigest := err == nil && n == len(digest)
	_, err = x.walkEntries(ctx, allSeqnos, false, 0,
		func(seqno ledger.Seqno, e *ledger.Entry) bool {
			if e != nil && (isDigest && hasClaims(e, digest) || wroteKey(e.Public.Writes, query)) {
				hits = append(hits, x.transactionHit(seqno, e))
			}
			return len(hits) < maxHits
		})
	return hits, err
}

func (x *Explorer) transactionHit(seqno ledger.Seqno, e *ledger.Entry) Hit {
	row := x.describeEntry(seqno, e)
	return Hit{Kind: "transaction", ID: row.ID, Title: row.Sentence}
}

// hasClaims reports whether an entry has a claims digest, or the stamp of it as an inference has.
func hasClaims(e *ledger.Entry, digest ledger.Digest) bool {
	p := &e.Public
	return p.Claims == digest ||
		!p.Claims.IsZero() && p.Claims == ledger.Stamp(digest, p.CommitEvidenceDigest)
}

func wroteKey(ws ledger.WriteSet, key string) bool {
	for _, m := range ws {
		for _, w := range m.Writes {
			if string(w.Key) == key {
				return true
			}
		}
	}
	return false
}

// searchGovernance finds members and proposals.
func (x *Explorer) searchGovernance(query string) (hits []Hit) {
	begins := func(id string) bool {
		return id != "" && len(query) >= minIDPrefix && strings.HasPrefix(id, query)
	}
	seen := map[string]bool{}
	for _, ev := range x.events {
		if len(hits) == maxHits {
			break
		}
		if ev.Kind == history.Proposal && begins(ev.Proposal) {
			hits = append(hits, Hit{Kind: "proposal", ID: ev.Proposal, Title: ev.Heading()})
		}
		if matchesMember(query, ev.Event) && !seen[ev.MemberID] {
			seen[ev.MemberID] = true
			hits = append(hits, Hit{Kind: "member", ID: ev.MemberID, Title: ev.Member})
		}
	}
	return hits
}
