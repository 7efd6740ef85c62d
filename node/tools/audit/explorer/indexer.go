package explorer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"concordat/governance/history"
	"concordat/ledger/audit"
	"concordat/ledger/receipt"
)

// auditIndexer builds an Explorer from the entries that an audit passes on, so that the ledger is
// read and hashed only once. It notes where entries are, the times of the signatures, and the
// history of governance as far as it goes.
type auditIndexer struct {
	x       *Explorer
	builder blockBuilder
	history *history.Reader
}

func newAuditIndexer() *auditIndexer {
	return &auditIndexer{history: history.New(nil), x: &Explorer{
		memberNames:      map[string]string{},
		historyEndReason: "the beginning of the ledger is missing, and with it what members did",
	}}
}

func (s *auditIndexer) addEntry(ctx context.Context, seen *audit.Seen) {
	if all := s.builder.blocks; len(all) > 0 && seen.Seqno <= all[0].first {
		*s = *newAuditIndexer() // the audit begins again
	} else if len(all) > 0 && seen.Seqno <= all[len(all)-1].last {
		return // it is in two files, and so not proven
	}
	s.builder.addEntry(seen)
	if seen.Seqno == 1 {
		s.x.historyEndReason = ""
	}
	if s.x.historyEndReason == "" && ctx.Err() == nil {
		if err := s.addGovernance(ctx, seen); err != nil {
			s.x.historyEndReason = fmt.Sprintf("what members did is not known from there on: %v",
				err)
		}
	}
	if seen.Entry == nil || !receipt.IsSignature(seen.Entry.Public.Writes) {
		return
	}
	t := signatureTime{seqno: seen.Seqno}
	if at, ok := receipt.SignedAt(seen.Entry.Public.Writes); ok {
		t.unix = at.Unix()
	}
	s.x.times = append(s.x.times, t)
}

// addGovernance notes what an entry did in governance.
func (s *auditIndexer) addGovernance(ctx context.Context, seen *audit.Seen) error {
	if seen.Entry == nil {
		return fmt.Errorf("entry %d cannot be read", seen.Seqno)
	}
	ev, err := s.history.EntryWithLeaf(ctx, seen.Entry, seen.Leaf, seen.Tree)
	if ev == nil {
		return err
	}
	// Code may have megabytes. The page of the transaction reads it from the ledger.
	if ev.Details = nil; len(ev.Ballot) > maxText {
		ev.Ballot, ev.Incomplete = "", "the ballot"+strings.TrimSuffix("; "+ev.Incomplete, "; ")
	}
	s.x.events = append(s.x.events, govEvent{seen.Seqno, ev})
	if ev.Member != "" {
		s.x.memberNames[ev.MemberID] = ev.Member
	}
	return err
}

// finishExplorer returns the Explorer, after the audit has ended.
func (s *auditIndexer) finishExplorer(r *audit.Report) *Explorer {
	s.x.report, s.x.blocks, s.x.summary = r, s.builder.finishBlock(), s.history.Summary()
	for _, t := range s.x.times {
		if t.unix != 0 && r.Of(t.seqno) == audit.Proven {
			s.x.days.addSignature(t.seqno, time.Unix(t.unix, 0))
		}
	}
	return s.x
}
