package app

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/fnv"
	"net/http"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// Past is one committed transaction. As a Tx it shows only the writes of that transaction: a key
// that it did not write has no value.
type Past struct {
	t  *historical.Transaction
	c  *Ctx
	tx *kv.Tx // nil while it is not read
}

// ID returns the transaction's id.
func (p *Past) ID() ledger.TxID { return p.t.ID }

// Claims returns the transaction's claims digest, all zeros if none. If the handler set that of an
// inference, this is its stamp.
func (p *Past) Claims() ledger.Digest { return p.t.Entry.Public.Claims }

// Receipt returns the transaction's JSON receipt. encoding/json encodes it like the service's own
// endpoints.
func (p *Past) Receipt() (*receipt.Receipt, error) { return p.t.Receipt() }

// COSEReceipt returns the transaction's COSE receipt. A signature transaction has none:
// ErrNoReceipt.
func (p *Past) COSEReceipt() ([]byte, error) { return p.t.COSEReceipt() }

// MerkleProof returns the path from the transaction to the signed root as CBOR. Together with
// COSESignature it makes a COSE receipt. A signature transaction has no path: ErrNoReceipt.
func (p *Past) MerkleProof() ([]byte, error) {
	return receipt.BuildProof(p.t.Entry, p.t.Evidence(), p.t.Cover)
}

// COSESignature returns the service's COSE_Sign1 over the root that covers the transaction.
func (p *Past) COSESignature() []byte { return p.t.Cover.COSE }

// ErrNoReceipt means that a transaction has no COSE receipt, because it is a signature transaction.
var ErrNoReceipt = receipt.ErrNoCOSE

// openTable implements Tx.
func (p *Past) openTable(name string) (*kv.Map, error) {
	if err := checkNameReadable(name); err != nil {
		return nil, err
	}
	if p.tx == nil {
		if err := p.c.beginPastTx(p); err != nil {
			return nil, err
		}
	}
	return p.tx.Map(name), nil
}

// checkWritable implements Tx.
func (p *Past) checkWritable(name string) error {
	return errf("map %q: the past cannot be written", name)
}

// maxOpenPast bounds the past states that one run has open. Each takes some 10 KiB, and a range may
// have 100,000.
const maxOpenPast = 64

// beginPastTx makes a past state readable. If too many are open, it closes the oldest.
func (c *Ctx) beginPastTx(p *Past) (err error) {
	if p.tx, err = p.t.Begin(); err != nil {
		return err
	}
	if len(c.openPast) == maxOpenPast {
		c.openPast[0].tx = nil // not released: the handler may still iterate over it
		c.openPast = slices.Delete(c.openPast, 0, 1)
	}
	c.openPast = append(c.openPast, p)
	return nil
}

// CodeTransactionInvalid is the code of the Error for a transaction that will never be readable.
const CodeTransactionInvalid = frontend.CodeTransactionInvalid

// At returns a transaction once it is committed and read. ready is false if that takes longer than
// the timeout: Ctx.Status says whether it is still pending. The function of OnLocalCommit may call
// it with the request's own id. The error is an *Error: a 404 with CodeTransactionInvalid if the
// transaction was rolled back, or if its part of the ledger is lost.
func (c *Ctx) At(id ledger.TxID, timeout time.Duration) (p *Past, ready bool, err error) {
	t, err := historical.Await(c.fc, c.host.Historical, id, timeout)
	if err != nil || t == nil {
		return nil, false, err
	}
	return &Past{t: t, c: c}, true, nil
}

// ValuesAt calls f with the value that each of these committed transactions wrote to a key, until f
// returns false. Those that wrote none are left out. The seqnos must ascend, as those of WritesIn
// do. It is for lists: the values are authenticated, but no proof is built and nothing is cached.
// It waits for the disk, or for other nodes if this one lacks the entries. For an entry that
// is lost, the error is that of Ctx.At.
func (m Map[K, V]) ValuesAt(c *Ctx, key K, seqnos []ledger.Seqno,
	f func(ledger.TxID, V) bool) error {
	if err := checkNameReadable(m.name); err != nil {
		return err
	}
	k, err := m.encodeKey(key)
	if err != nil {
		return err
	}
	var bad error
	err = c.host.Historical.WritesAt(c.Context(), seqnos,
		func(id ledger.TxID, ws ledger.WriteSet) bool {
			table, _ := ws.Map(m.name)
			i, ok := slices.BinarySearchFunc(table.Writes, k, func(w ledger.Write, k []byte) int {
				return bytes.Compare(w.Key, k)
			})
			if !ok {
				return true
			}
			var value V
			value, bad = m.decodeValue(table.Writes[i].Value)
			return bad == nil && f(id, value)
		})
	return cmp.Or(err, bad)
}

// Transactions returns committed transactions by their seqnos, in the given order. ready is false
// while some are being fetched. The handler then answers with Ctx.NotYet, and the client asks
// again. Each transaction that was not read recently costs a read of the ledger.
func (c *Ctx) Transactions(seqnos ...ledger.Seqno) (list []*Past, ready bool, err error) {
	ready = true
	for _, s := range seqnos {
		t, err := c.host.Historical.Get(s)
		if err != nil {
			return nil, false, c.host.Historical.ExplainReadError(s, s, err)
		}
		if t == nil {
			ready = false // go on, so that the others are fetched meanwhile
			continue
		}
		list = append(list, &Past{t: t, c: c})
	}
	if !ready {
		return nil, false, nil
	}
	return list, true, nil
}

// Range returns the committed transactions first to last. ready is false while they are being
// fetched. They are kept in memory for this long after the last call.
func (c *Ctx) Range(first, last ledger.Seqno, keep time.Duration) (list []*Past,
	ready bool, err error) {
	txs, err := c.host.Historical.Range(c.rangeHandle(first, last), first, last, keep)
	if err != nil || txs == nil {
		return nil, false, err
	}
	for _, t := range txs {
		list = append(list, &Past{t: t, c: c})
	}
	return list, true, nil
}

// Forget drops what Range keeps in memory.
func (c *Ctx) Forget(first, last ledger.Seqno) {
	c.host.Historical.Drop(c.rangeHandle(first, last))
}

// rangeHandle returns the handle of a range for this endpoint. Bit 63 keeps it apart from the
// numbers of scripts, which are below 2^53.
func (c *Ctx) rangeHandle(first, last ledger.Seqno) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s|%d|%d", c.endpoint.path, first, last)
	return h.Sum64() | 1<<63
}

// NotYet answers 202: the data is being fetched, ask again.
func (c *Ctx) NotYet(format string, args ...any) error {
	c.SetHeader("retry-after", "1")
	return c.Text(http.StatusAccepted, fmt.Sprintf(format, args...))
}
