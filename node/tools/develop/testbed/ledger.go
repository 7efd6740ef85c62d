package testbed

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
)

// view is that of every transaction: there are no elections.
const view = 2

// Issuer and subject of COSE receipts.
const coseIssuer, coseSubject = "service.example", "ledger.signature"

// memoryLedger stands in for consensus: it signs and commits each transaction at once. Only the
// Service's goroutine submits, so there are no conflicts. History and index read from theirs.
type memoryLedger struct {
	store   *kv.Store
	history *historical.Cache
	index   *index.Index
	now     func() time.Time
	secret  *secret.Secret
	trace   *trace
	sizes   *sizeProbe // of the present application
	identity

	tree merkle.Frontier
	// The next signature lists the leaves from the last one on, and the tree before them.
	signedAt   ledger.Seqno
	signedTree merkle.Frontier
	leaves     []ledger.Digest
	lastClaims ledger.Digest

	mu struct {
		sync.Mutex
		entries [][]byte // from seqno 1
	}
}

func newMemoryLedger(now func() time.Time, id identity, t *trace) (l *memoryLedger, err error) {
	l = &memoryLedger{now: now, tree: merkle.New(), leaves: []ledger.Digest{{}}}
	l.identity, l.trace = id, t
	if l.secret, err = secret.Generate(rand.Reader); err != nil {
		return nil, err
	}
	secrets := &secret.Chain{}
	if err := secrets.Add(1, l.secret, nil); err != nil {
		return nil, err
	}
	l.store = kv.NewMemory()
	l.history = historical.New(historical.Config{
		Reader:    historical.Reader{Source: l, Secrets: secrets, ViewAt: l.ViewAt},
		Committed: l.Committed, Now: now,
	})
	l.index = index.New(index.Config{
		Committed: l.Committed, Read: l.history.Writes, Log: discardLog, CPUPercent: 100,
	})
	return l, nil
}

// Submit implements frontend.Ledger.
func (l *memoryLedger) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	id, claims := l.nextID(), o.Claims
	if o.Answer {
		evidence := ledger.CommitEvidence(id, l.secret.CommitNonce(id))
		claims = answer.Stamp(claims, ledger.CommitEvidenceDigest(evidence))
	}
	l.trace.noteEntry(tx, claims)
	l.sizes.noteEntry(tx.WriteSet())
	if err := l.appendEntry(claims, tx.WriteSet()); err != nil {
		return ledger.TxID{}, err
	}
	if !o.RandomClaims {
		l.lastClaims = o.Claims
	}
	return id, l.appendSignature()
}

func (l *memoryLedger) nextID() ledger.TxID {
	return ledger.TxID{View: view, Seqno: l.Last().Seqno + 1}
}

func (l *memoryLedger) appendEntry(claims ledger.Digest, ws ledger.WriteSet) error {
	id := l.nextID()
	entry, _, leaf, err := ledger.AppendEntry(nil, id, 0, claims, ws, l.secret)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.mu.entries = append(l.mu.entries, entry)
	l.mu.Unlock()
	l.tree.Append(leaf)
	l.leaves = append(l.leaves, leaf)
	l.store.Apply(id, ws)
	l.index.Committed(id, ws)
	return nil
}

// appendSignature commits what it signs.
func (l *memoryLedger) appendSignature() error {
	id, root := l.nextID(), l.tree.Root()
	signature, err := l.signRoot(root)
	if err != nil {
		return err
	}
	ofNode := receipt.NodeSignature{
		Cert: string(l.nodeCert), NodeID: l.nodeKey.ID(), Root: root, TxID: id,
		Signature: signature,
	}
	ofService, err := cose.SignRoot(rand.Reader, l.key, cose.RootHeader{
		TxID: id, IssuedAt: cose.UnixSeconds(l.now()), Issuer: coseIssuer, Subject: coseSubject,
	}, root)
	if err != nil {
		return err
	}
	ws := ledger.WriteSet{
		singleRow(receipt.COSESignaturesTable, receipt.MarshalCOSERow(ofService)),
		singleRow(receipt.SignaturesTable, ofNode.Marshal()),
		singleRow(receipt.TreeTable, merkle.MarshalTable(l.signedAt, l.signedTree, l.leaves)),
	}
	l.signedAt, l.signedTree, l.leaves = id.Seqno, l.tree, nil
	if err := l.appendEntry(ledger.Digest{}, ws); err != nil {
		return err
	}
	l.history.Signed(id.Seqno)
	l.store.Commit(id.Seqno)
	return nil
}

// signRoot returns signatures of one length, so that no receipt differs in size by chance.
func (l *memoryLedger) signRoot(root ledger.Digest) (signature []byte, err error) {
	const commonestSize = 71
	for err == nil && len(signature) != commonestSize {
		signature, err = l.nodeKey.SignDigestDER(rand.Reader, root[:])
	}
	return signature, err
}

func singleRow(table string, value []byte) ledger.MapWrites {
	row := ledger.Write{Key: []byte(ledger.SingleKey), Value: value}
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{row}}
}

// ReadEntry implements history.Source.
func (l *memoryLedger) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if seqno == 0 || seqno > uint64(len(l.mu.entries)) {
		return nil, fmt.Errorf("the ledger has no entry %d", seqno)
	}
	return bytes.Clone(l.mu.entries[seqno-1]), nil
}

// The remaining methods implement frontend.Ledger and api.ConsensusView.

func (l *memoryLedger) Begin() *kv.Tx               { return l.store.Begin() }
func (l *memoryLedger) Last() ledger.TxID           { return l.store.Head() }
func (l *memoryLedger) LastCommitted() ledger.TxID  { return l.Committed() }
func (l *memoryLedger) View() ledger.View           { return view }
func (l *memoryLedger) ViewHistory() []ledger.Seqno { return []ledger.Seqno{1, 1} }
func (l *memoryLedger) CanReplicate() bool          { return true }

func (l *memoryLedger) Committed() ledger.TxID {
	return ledger.TxID{View: view, Seqno: l.store.Committed()}
}

func (l *memoryLedger) BeginWithRoot(context.Context) (*kv.Tx, ledger.Digest, error) {
	return l.Begin(), l.tree.Root(), nil
}

func (l *memoryLedger) ReadIndex(context.Context) (ledger.Seqno, error) {
	return l.Last().Seqno, nil
}

func (l *memoryLedger) ViewAt(seqno ledger.Seqno) (ledger.View, bool) {
	return view, seqno > 0 && seqno <= l.Last().Seqno
}

func (l *memoryLedger) Status(id ledger.TxID) (string, error) { return l.TxStatus(id), nil }

func (l *memoryLedger) TxStatus(id ledger.TxID) string {
	switch _, exists := l.ViewAt(id.Seqno); {
	case exists && id.View == view:
		return "Committed"
	case exists || id.View < view:
		return "Invalid"
	}
	return "Unknown"
}

func (l *memoryLedger) WaitCommitted(_ context.Context, id ledger.TxID) error {
	if status := l.TxStatus(id); status != "Committed" {
		return fmt.Errorf("transaction %s is %s", id, status)
	}
	return nil
}
