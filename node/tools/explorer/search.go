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
	maxHits   = 50
	fewDigits = 8 // of an id
)

// Search finds a transaction by its id, its claims digest or a key that it wrote to a public table,
// a proposal by its id, and a member by id or name. Ids may be shortened to eight digits.
func (x *Explorer) Search(ctx context.Context, what string) ([]Hit, error) {
	what, hits := strings.TrimSuffix(strings.TrimSpace(what), "…"), []Hit{}
	if what == "" {
		return hits, nil
	}
	if id, err := ledger.ParseTxID(what); err == nil {
		e, err := x.entry(ctx, id.Seqno)
		if e != nil && e.ID() == id {
			hits = append(hits, x.hit(id.Seqno, e))
		}
		return hits, err
	}
	hits = append(hits, x.people(what)...)
	var digest ledger.Digest
	n, err := hex.Decode(digest[:], []byte(what[:min(len(what), 2*len(digest))]))
	isDigest := err == nil && n == len(digest)
	_, err = x.walk(ctx, whole, false, 0, func(seqno ledger.Seqno, e *ledger.Entry) bool {
		if e != nil && (isDigest && claims(e, digest) || wroteKey(e.Public.Writes, what)) {
			hits = append(hits, x.hit(seqno, e))
		}
		return len(hits) < maxHits
	})
	return hits, err
}

func (x *Explorer) hit(seqno ledger.Seqno, e *ledger.Entry) Hit {
	row := x.row(seqno, e)
	return Hit{Kind: "transaction", ID: row.ID, Title: row.Sentence}
}

// claims reports whether an entry has a claims digest, or the stamp of it as an inference has.
func claims(e *ledger.Entry, digest ledger.Digest) bool {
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

// people finds members and proposals.
func (x *Explorer) people(what string) (hits []Hit) {
	begins := func(id string) bool {
		return id != "" && len(what) >= fewDigits && strings.HasPrefix(id, what)
	}
	seen := map[string]bool{}
	for _, ev := range x.events {
		if len(hits) == maxHits {
			break
		}
		if ev.Kind == history.Proposal && begins(ev.Proposal) {
			hits = append(hits, Hit{Kind: "proposal", ID: ev.Proposal, Title: ev.Heading()})
		}
		if names(what, ev.Event) && !seen[ev.MemberID] {
			seen[ev.MemberID] = true
			hits = append(hits, Hit{Kind: "member", ID: ev.MemberID, Title: ev.Member})
		}
	}
	return hits
}
