// successor.go has what the follower's audit finds out about openings by approvals.

package follow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/approval"
	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keyring"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/cluster/membership"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// listDoubts returns the doubts about the successors that sources have shown after the head.
func (f *Follower) listDoubts() (list []memdir.Doubt) {
	for _, source := range f.listSources() {
		s := source.successor.Load()
		if s == nil || s.after != f.Head() {
			continue
		}
		d := memdir.Doubt{Service: s.service, Discrepancy: s.discrepancy}
		isShown := verified.KeyID(source.loadState().Claim.Service) == s.service
		if isShown { // evidence is not checked again and again for one that has ended
			d.Unlisted = errorText(f.checkCode(s))
		}
		if d != (memdir.Doubt{Service: s.service}) && !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	return list
}

// recoveryStart is the first transaction of a recovered service.
type recoveryStart struct {
	id   ledger.TxID
	edge *merkle.Branch
	node string // id of the node that began it
}

// readRecoveryStart reads the first of some audited entries, which reach to a signature.
func readRecoveryStart(entries []ledger.Entry) (*recoveryStart, error) {
	first := &entries[0]
	edge, err := witness.LedgerEdges(func(_ ledger.Seqno,
		use func(*ledger.Entry) error) (err error) {
		for i := 0; i < len(entries) && err == nil; i++ {
			err = use(&entries[i])
		}
		return err
	}).At(first.Seqno)
	start := &recoveryStart{id: first.ID(), edge: edge}
	m, _ := first.Public.Writes.Map(tables.NodesInfo)
	for _, w := range m.Writes {
		var row tables.NodeInfo
		if jsondoc.Unmarshal(w.Value, &row) == nil && row.Status == tables.NodeTrusted {
			start.node = string(w.Key)
		}
	}
	return start, err
}

// auditedSuccessor is a recovered service that is not open, as far as a lookahead has audited it.
// None of its entries is in the copy. It does not change.
type auditedSuccessor struct {
	recoveryStart
	service  string              // id of its key
	after    *verified.Signature // the follower's head, at which the lookahead began
	signedAt time.Time
	// With a discrepancy the fields below are zero.
	discrepancy string
	tally       approval.Tally
	keyring     keyring.Record
	nodes       []successorNode // the first one, and each trusted one
}

// successorNode is a node of a successor. Its row and key are zero if the ledger lacks them.
type successorNode struct {
	id  string
	row tables.NodeInfo
	key []byte // SPKI DER
}

// successorAt returns the successor at the lookahead's point, nil if there is none or it has
// begun to open.
func (s *lookahead) successorAt(at *audit.Point, after *verified.Signature) *auditedSuccessor {
	if !at.Recovers() || !s.awaitsVote && s.discrepancy == "" || s.start == nil ||
		s.start.id.Seqno != at.Began() {
		return nil
	}
	found := &auditedSuccessor{
		recoveryStart: *s.start, service: verified.KeyID(at.ServiceCert()), after: after,
		signedAt: s.head.Time,
	}
	if found.discrepancy = cmp.Or(s.discrepancy, s.notRun); found.discrepancy != "" ||
		s.history == nil {
		return found
	}
	tx := s.history.Begin()
	defer tx.Release()
	if err := found.readTables(tx); err != nil {
		found.discrepancy = fmt.Sprintf("%s: %v", at.Last, err)
	}
	return found
}

func (s *auditedSuccessor) readTables(tx *kv.Tx) (err error) {
	s.keyring, _ = keyring.ReadRecord(tx)
	if s.tally, err = approval.Count(tx); err != nil {
		return err
	}
	s.nodes = []successorNode{{id: s.node}}
	return tables.Nodes.Each(tx, func(id string, row tables.NodeInfo) bool {
		n := successorNode{id: id, row: row}
		text, _ := tables.EndorsedCerts.PEM(tx, id)
		if cert, err := keys.ParseCertPEM([]byte(text)); err == nil {
			n.key = cert.RawSubjectPublicKeyInfo
		}
		if id == s.node {
			s.nodes[0] = n
		} else if row.Status == tables.NodeTrusted {
			s.nodes = append(s.nodes, n)
		}
		return true
	})
}

// trustsAll reports whether there are nodes, and the successor trusts each of them.
func (s *auditedSuccessor) trustsAll(ids []string) bool {
	return len(ids) > 0 && !slices.ContainsFunc(ids, func(id string) bool {
		return !slices.ContainsFunc(s.nodes, func(n successorNode) bool {
			return n.id == id && n.row.Status == tables.NodeTrusted
		})
	})
}

// checkCode returns an error unless each node of a successor proves to run code that the
// follower's own tables list.
func (f *Follower) checkCode(s *auditedSuccessor) error {
	if f.opts.Verify == nil {
		return errors.New("this follower checks no evidence")
	}
	// a successor cannot date itself back to a time when its platform was still accepted
	at := s.signedAt
	if at.Before(s.after.Time) {
		at = s.after.Time
	}
	for _, n := range s.nodes {
		claims, err := f.opts.Verify(n.id, &n.row, at)
		if err == nil {
			f.State(func(tx *kv.Tx) { err = membership.CheckPolicy(tx, claims, n.key) })
		}
		if err != nil {
			return fmt.Errorf("its node %.8s does not prove to run code that members had listed: %w", n.id, err)
		}
	}
	return nil
}

// hasApprovalRule reports whether members voted that their followers approve recoveries.
func hasApprovalRule(h *history.Reader) bool {
	tx := h.Begin()
	defer tx.Release()
	_, ruled, _ := tables.ApprovingRecoveries.Get(tx) // the audit reports a bad row
	return ruled
}

// isOpeningByApprovals reports whether the history has verified that an event is one.
func isOpeningByApprovals(ev *history.Event) bool {
	return ev.Kind == history.ApprovedOpening && len(ev.Discrepancies) == 0
}

// recordOpening notes the opening by approvals that the history has just read.
func (v *verifier) recordOpening() {
	tx := v.history.Begin()
	defer tx.Release()
	info, _, _ := tables.Service.Get(tx) // the history has read the row
	began, err := ledger.ParseTxID(info.CurrentServiceCreateTxID)
	if err == nil && info.PreviousServiceIdentityVersion != nil {
		v.Openings = append(slices.Clip(v.Openings), witness.Opening{
			Service: verified.KeyID([]byte(info.Cert)), Began: began.Seqno,
			PreviousBegan: *info.PreviousServiceIdentityVersion,
		})
	}
}

// dropSiblings returns checkpoints without those of successors that cannot have opened, since
// another one did by approvals, up to a seqno.
func (s *resumeState) dropSiblings(list []witness.Checkpoint,
	upTo ledger.Seqno) []witness.Checkpoint {
	for _, o := range s.Openings {
		if o.Began <= upTo {
			list = o.DropSiblings(list)
		}
	}
	return list
}
