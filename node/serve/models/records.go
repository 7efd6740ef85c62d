package models

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/onnx/protocol"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// RecordsTable is the private table that inferences write, and that applications cannot touch. A
// version of a model has one row: the records of the last transaction that called it. Earlier ones
// are read from the ledger, so the state does not grow. No request reads a row, so none conflicts.
const RecordsTable = "ccf.internal.concordat.inferences"

// maxRecorded bounds the records of one transaction. Consensus waits while an entry is encrypted,
// written and replicated, and one of 60 MB can cost the primary its role.
const maxRecorded = 16 << 20

// inferenceRecord is what the ledger keeps of an inference. A row is a list of them.
type inferenceRecord struct {
	ClaimsDigest string   `json:"claims_digest"`
	Endpoint     string   `json:"endpoint"`
	Caller       callerID `json:"caller"`
	// Request and Answer are there if members voted for tables.RecordTensors.
	Request json.RawMessage `json:"request,omitempty"`
	Answer  json.RawMessage `json:"answer,omitempty"`
}

// callerID is the caller of an endpoint.
type callerID struct {
	Policy string `json:"policy,omitempty"`
	ID     string `json:"id,omitempty"`
	Issuer string `json:"issuer,omitempty"` // of a token, whose subject is the ID
}

func identifyCaller(id *frontend.Identity) callerID {
	switch {
	case id == nil:
		return callerID{}
	case id.JWT == nil:
		return callerID{Policy: id.Policy, ID: id.ID}
	}
	var token struct {
		Subject string `json:"sub"`
	}
	_ = jsondoc.Unmarshal(id.JWT.Payload, &token) // a token need not have a subject
	return callerID{id.Policy, token.Subject, id.JWT.KeyIssuer}
}

func recordsKey(v *Version) string { return v.Name + "/" + v.Digest }

func claimsDigest(claims string) ledger.Digest { return sha256.Sum256([]byte(claims)) }

// checkRecordable refuses an inference whose tensors could not be recorded.
func checkRecordable(c *frontend.Context, v *Version) error {
	switch {
	case v.Record != tables.RecordTensors:
	case c.Endpoint.Mode != frontend.ReadWrite:
		return fmt.Errorf("the model %s records its tensors: only an endpoint that may write can ask it",
			v.Name)
	case c.TouchedSubject():
		return fmt.Errorf("the model %s records its tensors for ever: a request that has used erasable data can only ask a model that records digests",
			v.Name)
	}
	return nil
}

// inferenceExchange is a request with its answer.
type inferenceExchange struct {
	request     *protocol.Request
	response    *protocol.Answer
	longestText int // of the model
}

// tensorMembers is what a record with tensors has beside their JSON.
const tensorMembers = `,"request":,"answer":`

func (e inferenceExchange) paddedSize() int64 {
	return int64(len(tensorMembers)) + protocol.PaddedSize(e.request, e.response, e.longestText)
}

// appendToRecord adds request and answer to the JSON of a record, and pads that with blanks to a
// size. The size of an entry is public, and must not follow the values.
func (e inferenceExchange) appendToRecord(rec []byte, size int64) ([]byte, error) {
	response, err := e.response.MarshalJSON()
	text := append(make([]byte, 0, size), rec[:len(rec)-1]...)
	text = append(append(text, `,"request":`...), e.request.JSON()...)
	text = append(append(text, `,"answer":`...), response...)
	for int64(len(text)) < size-1 {
		text = append(text, ' ')
	}
	return append(text, '}'), err
}

// recordInference adds an inference to the transaction, unless its endpoint cannot write.
func (k *requestInferences) recordInference(c *frontend.Context, v *Version,
	e inferenceExchange) error {
	if c.Endpoint.Mode != frontend.ReadWrite {
		return nil
	}
	digest := claimsDigest(e.response.Claims)
	text, err := json.Marshal(inferenceRecord{
		ClaimsDigest: digest.Hex(), Caller: identifyCaller(c.Caller),
		Endpoint: c.Endpoint.Verb + " " + c.Endpoint.FullPath(),
	})
	if err != nil {
		return err
	}
	if c.IsConfidential() {
		text = padCaller(text, identifyCaller(c.Caller))
	}
	size := int64(len(text))
	if v.Record == tables.RecordTensors {
		size += e.paddedSize()
	}
	if k.recorded+size > maxRecorded {
		return frontend.Errorf(http.StatusRequestEntityTooLarge, frontend.CodeRequestBodyTooLarge,
			"The model %s records its tensors, at most %d MiB for a request: send fewer rows.",
			v.Name, maxRecorded>>20)
	}
	if k.recorded += size; v.Record == tables.RecordTensors {
		if text, err = e.appendToRecord(text, size); err != nil {
			return err
		}
	}
	key := recordsKey(v)
	k.rows[key], k.claims = appendListItem(k.rows[key], text), append(k.claims, digest)
	c.WriteLast(func() { k.writeRecords(c) })
	return nil
}

// padCaller adds blanks to a record, as if its caller had a fixed length.
func padCaller(record []byte, caller callerID) []byte {
	text, _ := json.Marshal(caller) // three texts
	blanks := padding.JSON(text, padding.CallerBytes)[len(text):]
	return slices.Insert(record, len(record)-1, blanks...)
}

// appendListItem appends to a JSON list that is not closed yet. nil is the empty list.
func appendListItem(list, item []byte) []byte {
	if list == nil {
		return append([]byte("["), item...)
	}
	return append(append(list, ','), item...)
}

// writeRecords puts the rows into the transaction. It has the transaction's claims stamped if they
// are those of one of the inferences.
func (k *requestInferences) writeRecords(c *frontend.Context) {
	for key, list := range k.rows {
		c.Tx().Map(RecordsTable).Put([]byte(key), append(list, ']'))
	}
	c.StampClaims(k.claims)
}

// commitWaitTimeout is how long a request waits for a transaction that it names: a backup learns of
// a commit a moment after the client.
const commitWaitTimeout = 2 * time.Second

// loadRecords returns the records of a version in a committed transaction.
func (s *Service) loadRecords(c *frontend.Context, v *Version,
	txid string) ([]inferenceRecord, error) {
	id, err := ledger.ParseTxID(txid)
	if err != nil {
		return nil, invalidInputError(errors.New("want the transaction_id of an answer, like 2.15"))
	}
	ctx, cancel := context.WithTimeout(c.Ctx, commitWaitTimeout)
	defer cancel()
	_ = c.Ledger().WaitCommitted(ctx, id) // Query says what became of it
	t, err := historical.Query(c, s.History, txid)
	if t == nil && err == nil { // the protocol's clients do not ask again after a 202
		c.Resp.Reset()
		t, err = s.History.Fetch(c.Ctx, id.Seqno)
	}
	if err != nil {
		return nil, err
	}
	var list []inferenceRecord
	rows, _ := t.Writes.Map(RecordsTable)
	for _, w := range rows.Writes {
		if string(w.Key) == recordsKey(v) {
			err = json.Unmarshal(w.Value, &list)
		}
	}
	return list, err
}

// authorizeAuditor returns the version of the request's path, if the caller is one of its auditors.
func authorizeAuditor(c *frontend.Context) (*Version, error) {
	v, err := authorizeCaller(c, c.DecodedParam("version"), true)
	if err == nil && !v.Audits(c.Tx(), c.Caller) {
		err = frontend.Errorf(http.StatusForbidden, frontend.CodeAuthorizationFailed,
			"Only the auditors of the model %s may read its records: members name them in set_model.",
			v.Name)
	}
	return v, err
}

// handleRecords responds with the records of one transaction.
func (s *Service) handleRecords(c *frontend.Context) error {
	v, err := authorizeAuditor(c)
	if err != nil {
		return err
	}
	list, err := s.loadRecords(c, v, c.DecodedParam("transaction"))
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound,
			"This transaction did not ask version %s of the model %s.", v.Digest, v.Name)
	}
	return c.JSON(map[string]any{"records": list})
}

// transactionPage is a part of the list of the transactions that called a version.
type transactionPage struct {
	Transactions []string `json:"transactions"`
	// Next is the seqno from which to ask for the rest; 0 if the list is complete.
	Next ledger.Seqno `json:"next,omitempty"`
}

// handleRecordedTransactions responds with the transactions that called a version. The first such
// request makes this node index the table, so that services without auditors do not pay for it.
func (s *Service) handleRecordedTransactions(c *frontend.Context) error {
	v, err := authorizeAuditor(c)
	if err != nil {
		return err
	}
	from := uint64(1)
	if text, ok := c.Query.Lookup("from"); ok {
		if from, err = strconv.ParseUint(text, 10, 63); err != nil {
			return invalidInputError(errors.New("want a seqno as from"))
		}
	}
	if err := s.Index.Watch("the auditors of models", RecordsTable); err != nil {
		return err
	}
	last := c.Ledger().Committed().Seqno
	found, err := s.Index.Find(RecordsTable, []byte(recordsKey(v)), from, last)
	if err != nil {
		return historical.ExplainIndexError(err)
	}
	out := transactionPage{Transactions: []string{}}
	for _, seqno := range found.Seqnos {
		view, _ := s.History.Reader().ViewAt(seqno)
		out.Transactions = append(out.Transactions, ledger.TxID{View: view, Seqno: seqno}.String())
	}
	if found.Through < last {
		out.Next = max(found.Through+1, from)
	}
	return c.JSON(out)
}
