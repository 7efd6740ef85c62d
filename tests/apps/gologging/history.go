package gologging

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/node/app"
)

const (
	// pageSize is the largest number of transactions in one page of a range query.
	pageSize = 2000
	// stateTTL is how long fetched states are cached for the next poll.
	stateTTL = 30 * time.Minute
	// maxSparse is the largest number of transactions in one sparse query.
	maxSparse = 100
)

func (t recordTable) registerHistory(a *app.App) {
	base := "/log/" + t.path
	here := app.Forward(app.ForwardNever)
	app.JSON(a, "GET", base+"/historical", t.getHistorical, userAuth, app.Historical(), here,
		app.Summary("A record as one transaction wrote it"))
	app.JSON(a, "GET", base+"/historical_receipt", t.getHistoricalReceipt, userAuth,
		app.Historical(), here,
		app.Summary("A record as one transaction wrote it, with the transaction's receipt"))
	fetching := textResponseDoc(http.StatusAccepted,
		"The transactions are being fetched: ask again")
	app.JSON(a, "GET", base+"/historical/range", t.getRange, userAuth, app.ReadOnly(), here,
		fetching, badRequestDoc, app.Summary("All writes of a record"))
	app.JSON(a, "GET", base+"/historical/sparse", t.getSparse, userAuth, app.ReadOnly(),
		here, fetching, badRequestDoc,
		app.Summary("The writes of a record in the transactions named"))
	if t.path != "public" {
		return
	}
	proofs := []app.Option{userAuth, app.Historical(), here}
	part := func(path, kind, summary string, of func(*app.Past) ([]byte, error)) {
		a.Handle("GET", base+path, proofPartHandler(kind, of),
			append(proofs, app.Summary(summary), app.Answer(http.StatusOK, kind, summary, nil))...)
	}
	part("/cose_receipt", "application/cose", "The COSE receipt of a transaction",
		(*app.Past).COSEReceipt)
	part("/cbor_merkle_proof", "application/cbor",
		"The path from a transaction to the signed root, in CBOR", (*app.Past).MerkleProof)
	app.JSON(a, "GET", base+"/cose_signature", func(c *app.Ctx, _ app.None) (*signature, error) {
		return &signature{c.Past().COSESignature()}, nil
	}, append(proofs,
		app.Summary("The service's COSE signature over the root that covers a transaction"))...)
	app.JSON(a, "GET", base+"/cose_endorsements", getCOSEEndorsements,
		append(proofs, app.Summary("What links an earlier identity of the service to this one"))...)
}

// readPastRecord returns a record as the transaction of the request wrote it.
func (t recordTable) readPastRecord(c *app.Ctx, in byID) (string, error) {
	msg, ok, err := t.scopedMap(c).Get(c.Past(), in.ID)
	if err == nil && !ok {
		err = notFound(c, in.ID)
	}
	return msg, err
}

func (t recordTable) getHistorical(c *app.Ctx, in byID) (*message, error) {
	msg, err := t.readPastRecord(c, in)
	return &message{msg}, err
}

// proven is a record with the receipt of the transaction that wrote it.
type proven struct {
	Msg     string `json:"msg"`
	Receipt any    `json:"receipt"`
}

func (t recordTable) getHistoricalReceipt(c *app.Ctx, in byID) (*proven, error) {
	msg, err := t.readPastRecord(c, in)
	if err != nil {
		return nil, err
	}
	r, err := c.Past().Receipt()
	return &proven{msg, r}, err
}

// entry is one write of a record.
type entry struct {
	Seqno ledger.Seqno `json:"seqno"`
	ID    uint64       `json:"id"`
	Msg   string       `json:"msg"`
}

type entries struct {
	Entries []entry `json:"entries"`
	Next    string  `json:"@nextLink,omitempty"`
}

// collectWrites lists what transactions wrote to one record. Most of them wrote nothing to it.
func (t recordTable) collectWrites(c *app.Ctx, txs []*app.Past, id string) ([]entry, error) {
	list := []entry{}
	number, _ := strconv.ParseUint(id, 10, 64) // ids of raw_text may be other texts
	for _, p := range txs {
		msg, ok, err := t.Get(p, id)
		if err != nil {
			return nil, err
		}
		if ok {
			list = append(list, entry{p.ID().Seqno, number, msg})
		}
	}
	return list, nil
}

// ranged asks for all writes of a record.
type ranged struct {
	ID   string        `query:"id"`
	From *ledger.Seqno `query:"from_seqno"`
	To   *ledger.Seqno `query:"to_seqno"`
}

// getRange answers one page at a time, from from_seqno (default 1) to to_seqno (default: the last
// write of the record).
func (t recordTable) getRange(c *app.Ctx, in ranged) (*entries, error) {
	from, to := ledger.Seqno(1), ledger.Seqno(0)
	if in.From != nil {
		from = *in.From
	}
	if in.To != nil {
		to = *in.To
	} else {
		last, written, err := t.PreviousWrite(c, in.ID)
		if err != nil || !written {
			return &entries{Entries: []entry{}}, err
		}
		to = last
	}
	if to < from {
		return nil, invalidInput(c, "to_seqno must be >= from_seqno")
	}
	if !isCommitted(c, to) {
		return nil, invalidInput(c, "End of range must be committed")
	}
	last := min(to, from+pageSize-1)
	txs, ready, err := c.Range(from, last, stateTTL)
	if err != nil {
		return nil, err
	}
	if !ready {
		c.NotYet("Historical transactions from %d to %d are not yet available, fetching now",
			from, last)
		return nil, app.ErrAnswered
	}
	return t.buildPage(c, in.ID, txs, last, to)
}

// buildPage returns one page with the address of the next one. It starts to fetch the next page
// while the client reads this one.
func (t recordTable) buildPage(c *app.Ctx, id string, txs []*app.Past, last,
	to ledger.Seqno) (*entries, error) {
	list, err := t.collectWrites(c, txs, id)
	if err != nil {
		return nil, err
	}
	out := &entries{Entries: list}
	if last < to {
		if _, _, err := c.Range(last+1, min(to, last+pageSize), stateTTL); err != nil {
			return nil, err
		}
		out.Next = fmt.Sprintf("/app/log/%s/historical/range?from_seqno=%d&to_seqno=%d&id=%s",
			t.path, last+1, to, id)
	}
	c.Forget(txs[0].ID().Seqno, last)
	return out, nil
}

func isCommitted(c *app.Ctx, s ledger.Seqno) bool {
	view, ok := c.ViewAt(s)
	if !ok {
		return false
	}
	status, err := c.Status(ledger.TxID{View: view, Seqno: s})
	return err == nil && status == "Committed"
}

// sparseQuery asks for some transactions.
type sparseQuery struct {
	ID     string `query:"id"`
	Seqnos string `query:"seqnos"`
}

func (t recordTable) getSparse(c *app.Ctx, in sparseQuery) (*entries, error) {
	var seqnos []ledger.Seqno
	for text := range strings.SplitSeq(in.Seqnos, ",") {
		s, err := strconv.ParseUint(text, 10, 64)
		if err != nil || s == 0 {
			return nil, invalidInput(c, "seqnos must be a list of positive integers")
		}
		seqnos = append(seqnos, s)
	}
	if len(seqnos) > maxSparse {
		return nil, invalidInput(c, "seqnos must name at most %d transactions", maxSparse)
	}
	for _, s := range seqnos {
		if !isCommitted(c, s) {
			return nil, invalidInput(c, "Only committed transactions can be queried")
		}
	}
	txs, ready, err := c.Transactions(seqnos...)
	if err != nil {
		return nil, err
	}
	if !ready {
		c.NotYet("Historical transactions %s are not yet available, fetching now",
			strings.ReplaceAll(in.Seqnos, ",", ", "))
		return nil, app.ErrAnswered
	}
	list, err := t.collectWrites(c, txs, in.ID)
	return &entries{Entries: list}, err
}

// ---- proofs ----------------------------------------------------------------

// proofPartHandler returns an endpoint that answers with one part of the proof of the request's
// transaction.
func proofPartHandler(kind string, part func(*app.Past) ([]byte, error)) app.Handler {
	return func(c *app.Ctx) error {
		b, err := part(c.Past())
		if errors.Is(err, app.ErrNoReceipt) {
			return app.Errorf(http.StatusNotFound, app.CodeResourceNotFound,
				"Transaction %s is a signature over others and has no COSE proof of its own.",
				c.Past().ID())
		}
		if err != nil {
			return err
		}
		return c.Respond(http.StatusOK, kind, b)
	}
}

// signature is a COSE_Sign1, in base64.
type signature struct {
	COSE []byte `json:"cose_signature"`
}

// endorsement is the endorsement of an earlier service identity.
type endorsement struct {
	COSE     []byte        `json:"endorsement"`
	Begin    string        `json:"endorsement_epoch_begin"`
	End      string        `json:"endorsement_epoch_end"`
	Previous *ledger.Seqno `json:"previous_version"`
}

// endorsementTable is a table of the service itself, with one row under eight zero bytes.
// Applications may read public tables.
var endorsementTable = app.NewMap("public:ccf.internal.previous_service_identity_endorsement",
	app.Uint64,
	app.JSONOf[endorsement]())

type endorsements struct {
	Endorsements []string `json:"endorsements"`
}

// getCOSEEndorsements lists the endorsements that lead from the identity that signed the
// transaction to the current one. There are none unless the service was recovered after the
// transaction. Each row names the transaction of the one before it.
func getCOSEEndorsements(c *app.Ctx, _ app.None) (*endorsements, error) {
	out := &endorsements{Endorsements: []string{}}
	row, ok, err := endorsementTable.Get(c, 0)
	for err == nil && ok && row.End != "" { // a row without an end is about the service's own key
		end, bad := ledger.ParseTxID(row.End)
		if bad != nil {
			return nil, bad
		}
		if past := c.Past().ID(); past.Seqno > end.Seqno {
			break
		}
		out.Endorsements = append(out.Endorsements, base64.StdEncoding.EncodeToString(row.COSE))
		if row.Previous == nil {
			break
		}
		txs, ready, failed := c.Transactions(*row.Previous)
		if failed != nil {
			return nil, failed
		}
		if !ready {
			c.NotYet("Endorsements are not yet available, fetching now")
			return nil, app.ErrAnswered
		}
		row, ok, err = endorsementTable.Get(txs[0], 0)
	}
	return out, err
}
