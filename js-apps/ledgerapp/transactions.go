package ledgerapp

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"strings"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/node/app"
)

type appendRequest struct {
	Collection *string           `query:"collectionId" json:"-"`
	Contents   *string           `json:"contents"`
	PreHooks   []json.RawMessage `json:"preHooks,omitempty"`
	PostHooks  []json.RawMessage `json:"postHooks,omitempty"`
}

type collectionView struct {
	Collection string `json:"collectionId"`
}

// appendEntry reads nothing that later entries change, so that writers do not conflict.
func appendEntry(c *app.Ctx, in appendRequest) (*appendAnswer, error) {
	if in.Contents == nil || !utf8.Valid(c.Body()) { // decoding also takes UTF-16
		return nil, invalidInput(`The body must be {"contents": TEXT}, in UTF-8.`)
	}
	if len(in.PreHooks)+len(in.PostHooks) > 0 {
		return nil, invalidInput("This ledger runs no hooks: leave out preHooks and postHooks.")
	}
	collection, err := parseCollection(in.Collection)
	if err != nil {
		return nil, err
	}
	e := entry{tags: strings.Join(c.QueryValues("tags"), ","), contents: *in.Contents}
	if err := validateTags(e.tags, maxTags); err != nil {
		return nil, err
	}
	rand.Read(e.secret[:])
	c.SetClaims(e.claimsDigest(collection))
	return &appendAnswer{Collection: collection}, storeEntry(c, collection, e)
}

func storeEntry(c *app.Ctx, collection string, e entry) error {
	known, err := collections.Has(c, collection)
	if err == nil && !known {
		err = collections.Put(c, collection, nil)
	}
	if err != nil {
		return err
	}
	for _, tag := range e.tagList() {
		if err := tagged.Delete(c, [2]string{collection, tag}); err != nil {
			return err
		}
	}
	return entries.Put(c, collection, e)
}

type entryView struct {
	Collection string   `json:"collectionId"`
	Contents   string   `json:"contents"`
	Tags       []string `json:"tags,omitempty"`
	ID         string   `json:"transactionId"`
}

func (e entry) view(collection string, id ledger.TxID) entryView {
	return entryView{collection, e.contents, e.tagList(), id.String()}
}

type collectionRequest struct {
	Collection *string `query:"collectionId"`
}

func currentEntry(c *app.Ctx, in collectionRequest) (*entryView, error) {
	collection, err := parseCollection(in.Collection)
	if err != nil {
		return nil, err
	}
	e, ok, err := entries.Get(c, collection)
	if err != nil {
		return nil, err
	} else if !ok {
		return nil, notFound("The collection %q has no entry.", collection)
	}
	seqno, _, err := entries.PreviousWrite(c, collection)
	if err != nil {
		return nil, err
	}
	view, ok := c.ViewAt(seqno)
	if !ok {
		return nil, app.Unavailable(app.CodeTransactionInvalid,
			"The entry was rolled back in an election: ask again.")
	}
	return new(e.view(collection, ledger.TxID{View: view, Seqno: seqno})), nil
}

// Codes of a 404 about a transaction. Clients stop polling at the first, and retry the second.
const (
	codeInvalidTransaction = "InvalidTransactionId"
	codeUnknownTransaction = "UnknownTransactionId"
)

func parseTxID(name, text string) (ledger.TxID, error) {
	id, err := ledger.ParseTxID(text)
	if err != nil {
		return id, invalidInput("%s must be VIEW.SEQNO, such as 2.15.", name)
	}
	return id, nil
}

// awaitTransaction waits a moment for the commit of the transaction that a request names.
func awaitTransaction(c *app.Ctx, text string) (id ledger.TxID, committed bool, err error) {
	if id, err = parseTxID("transactionId", text); err != nil {
		return id, false, err
	}
	switch status := c.Await(id, readTimeout); status {
	case "Invalid":
		return id, false, app.Errorf(http.StatusNotFound, codeInvalidTransaction,
			"Transaction %s is not in the ledger, and never will be.", id)
	case "Unknown":
		return id, false, app.Errorf(http.StatusNotFound, codeUnknownTransaction,
			"This node does not know transaction %s yet.", id)
	default:
		return id, status == stateCommitted, nil
	}
}

type transactionRequest struct {
	ID string `path:"transactionId"`
}

type statusAnswer struct {
	State string `json:"state"`
	ID    string `json:"transactionId"`
}

func transactionStatus(c *app.Ctx, in transactionRequest) (statusAnswer, error) {
	id, committed, err := awaitTransaction(c, in.ID)
	if committed {
		return statusAnswer{stateCommitted, id.String()}, nil
	}
	return statusAnswer{statePending, id.String()}, err
}

type entryRequest struct {
	ID         string  `path:"transactionId"`
	Collection *string `query:"collectionId"`
}

type entryAnswer struct {
	State    string     `json:"state"`
	Entry    *entryView `json:"entry,omitempty"`
	Progress *progress  `json:"progress,omitempty"`
}

// entryAt answers with the newest entry of a collection at or before a transaction.
func entryAt(c *app.Ctx, in entryRequest) (out entryAnswer, err error) {
	collection, err := parseCollection(in.Collection)
	if err != nil {
		return out, err
	}
	id, committed, err := awaitTransaction(c, in.ID)
	if !committed {
		return entryAnswer{State: stateLoading}, err
	}
	// Most requests name the entry's own transaction, which needs no index.
	if out, err = readEntry(c, collection, id.Seqno); err != nil || out.Entry != nil {
		return out, err
	}
	seqno, ready, err := entries.LastWrite(c, collection, id.Seqno, readTimeout)
	if ready && seqno == 0 {
		err = checkFirstEntry(c, collection, id.Seqno)
	}
	if err != nil {
		return out, err
	}
	if !ready {
		out.Progress, err = indexProgress(c)
		return out, err
	}
	if seqno != 0 {
		if out, err = readEntry(c, collection, seqno); err != nil || out.Entry != nil {
			return out, err
		}
	}
	return out, notFound("The collection %q has no entry at or before %s.", collection, id)
}

// readEntry answers with the entry that a committed transaction added to a collection, or with
// Loading if it added none.
func readEntry(c *app.Ctx, collection string, seqno ledger.Seqno) (entryAnswer, error) {
	out := entryAnswer{State: stateLoading}
	seqnos := []ledger.Seqno{seqno}
	err := entries.ValuesAt(c, collection, seqnos, func(id ledger.TxID, e entry) bool {
		out = entryAnswer{State: stateReady, Entry: new(e.view(collection, id))}
		return false
	})
	return out, err
}
