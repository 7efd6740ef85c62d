package models

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/onnx/protocol"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/node/history"
	"concordat/node/http/frontend"
)

// RecordsTable is the private table that inferences write, and that applications cannot touch. A
// version of a model has one row: the records of the last transaction that asked it. Earlier ones
// are read from the ledger, so the state does not grow. No request reads a row, so none conflicts.
const RecordsTable = "ccf.internal.concordat.inferences"

// maxRecorded bounds the records of one transaction. Consensus waits while an entry is encrypted,
// written and replicated, and one of 60 MB can cost the primary its place.
const maxRecorded = 16 << 20

// record is what the ledger keeps of an inference. A row is a list of them.
type record struct {
	ClaimsDigest string `json:"claims_digest"`
	Endpoint     string `json:"endpoint"`
	Caller       asker  `json:"caller"`
	// Request and Answer are there if members voted for tables.RecordTensors.
	Request json.RawMessage `json:"request,omitempty"`
	Answer  json.RawMessage `json:"answer,omitempty"`
}

// asker is the caller of an endpoint.
type asker struct {
	Policy string `json:"policy,omitempty"`
	ID     string `json:"id,omitempty"`
	Issuer string `json:"issuer,omitempty"` // of a token, whose subject is the ID
}

func askerOf(id *frontend.Identity) asker {
	switch {
	case id == nil:
		return asker{}
	case id.JWT == nil:
		return asker{Policy: id.Policy, ID: id.ID}
	}
	var token struct {
		Subject string `json:"sub"`
	}
	_ = jsondoc.Unmarshal(id.JWT.Payload, &token) // a token need not have a subject
	return asker{id.Policy, token.Subject, id.JWT.KeyIssuer}
}

func rowOf(v *Version) string { return v.Name + "/" + v.Digest }

func claimsDigest(claims string) ledger.Digest { return sha256.Sum256([]byte(claims)) }

// recordable refuses an inference whose tensors could not be recorded.
func recordable(c *frontend.Context, v *Version) error {
	if v.Record != tables.RecordTensors || c.Endpoint.Mode == frontend.ReadWrite {
		return nil
	}
	return fmt.Errorf("the model %s records its tensors: only an endpoint that may write can ask it",
		v.Name)
}

// exchange is a request with its answer.
type exchange struct {
	request     *protocol.Request
	answer      *protocol.Answer
	longestText int // of the model
}

// tensorMembers is what a record with tensors has beside their JSON.
const tensorMembers = `,"request":,"answer":`

func (e exchange) paddedSize() int64 {
	return int64(len(tensorMembers)) + protocol.PaddedSize(e.request, e.answer, e.longestText)
}

// addTo adds request and answer to the JSON of a record, and pads that with blanks to a size. The
// size of an entry is public, and must not follow the values.
func (e exchange) addTo(rec []byte, size int64) ([]byte, error) {
	answer, err := e.answer.MarshalJSON()
	text := append(make([]byte, 0, size), rec[:len(rec)-1]...)
	text = append(append(text, `,"request":`...), e.request.JSON()...)
	text = append(append(text, `,"answer":`...), answer...)
	for int64(len(text)) < size-1 {
		text = append(text, ' ')
	}
	return append(text, '}'), err
}

// record adds an inference to the transaction, unless its endpoint cannot write.
func (k *calls) record(c *frontend.Context, v *Version, e exchange) error {
	if c.Endpoint.Mode != frontend.ReadWrite {
		return nil
	}
	digest := claimsDigest(e.answer.Claims)
	text, err := json.Marshal(record{
		ClaimsDigest: digest.Hex(), Caller: askerOf(c.Caller),
		Endpoint: c.Endpoint.Verb + " " + c.Endpoint.FullPath(),
	})
	if err != nil {
		return err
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
		if text, err = e.addTo(text, size); err != nil {
			return err
		}
	}
	key := rowOf(v)
	k.rows[key], k.claims = withItem(k.rows[key], text), append(k.claims, digest)
	c.WriteLast(func() { k.write(c) })
	return nil
}

// withItem appends to a JSON list that is not closed yet. nil is the empty list.
func withItem(list, item []byte) []byte {
	if list == nil {
		return append([]byte("["), item...)
	}
	return append(append(list, ','), item...)
}

// write puts the rows into the transaction. It has the transaction's claims stamped if they are
// those of one of the inferences.
func (k *calls) write(c *frontend.Context) {
	for key, list := range k.rows {
		c.Tx().Map(RecordsTable).Put([]byte(key), append(list, ']'))
	}
	c.StampClaims(k.claims)
}

// commitLag is how long a request waits for a transaction that it names: a backup learns of a
// commit a moment after the client.
const commitLag = 2 * time.Second

// recordsIn returns the records of a version in a committed transaction.
func (s *Service) recordsIn(c *frontend.Context, v *Version, txid string) ([]record, error) {
	id, err := ledger.ParseTxID(txid)
	if err != nil {
		return nil, invalid(errors.New("want the transaction_id of an answer, like 2.15"))
	}
	ctx, cancel := context.WithTimeout(c.Ctx, commitLag)
	defer cancel()
	_ = c.Ledger().WaitCommitted(ctx, id) // Query says what became of it
	t, err := history.Query(c, s.History, txid)
	if t == nil && err == nil { // the protocol's clients do not ask again after a 202
		c.Resp.Reset()
		t, err = s.History.Fetch(c.Ctx, id.Seqno)
	}
	if err != nil {
		return nil, err
	}
	var list []record
	rows, _ := t.Writes.Map(RecordsTable)
	for _, w := range rows.Writes {
		if string(w.Key) == rowOf(v) {
			err = json.Unmarshal(w.Value, &list)
		}
	}
	return list, err
}

// audited returns the version of the request's path, if the caller is one of its auditors.
func audited(c *frontend.Context) (*Version, error) {
	v, err := admitted(c, c.DecodedParam("version"), true)
	if err == nil && !v.Audits(c.Tx(), c.Caller) {
		err = frontend.Errorf(http.StatusForbidden, frontend.CodeAuthorizationFailed,
			"Only the auditors of the model %s may read its records: members name them in set_model.",
			v.Name)
	}
	return v, err
}

// records answers with the records of one transaction.
func (s *Service) records(c *frontend.Context) error {
	v, err := audited(c)
	if err != nil {
		return err
	}
	list, err := s.recordsIn(c, v, c.DecodedParam("transaction"))
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound,
			"This transaction did not ask version %s of the model %s.", v.Digest, v.Name)
	}
	return c.JSON(map[string]any{"records": list})
}

// recorded is a part of the list of the transactions that asked a version.
type recorded struct {
	Transactions []string `json:"transactions"`
	// Next is the seqno from which to ask for the rest; 0 if the list is complete.
	Next ledger.Seqno `json:"next,omitempty"`
}

// recorded answers with the transactions that asked a version. The first such request makes this
// node index the table, so that services without auditors do not pay for it.
func (s *Service) recorded(c *frontend.Context) error {
	v, err := audited(c)
	if err != nil {
		return err
	}
	from := uint64(1)
	if text, ok := c.Query.Lookup("from"); ok {
		if from, err = strconv.ParseUint(text, 10, 63); err != nil {
			return invalid(errors.New("want a seqno as from"))
		}
	}
	if err := s.Index.Watch("the auditors of models", RecordsTable); err != nil {
		return err
	}
	last := c.Ledger().Committed().Seqno
	found, err := s.Index.Find(RecordsTable, []byte(rowOf(v)), from, last)
	if err != nil {
		return err
	}
	out := recorded{Transactions: []string{}}
	for _, seqno := range found.Seqnos {
		view, _ := s.History.Reader().ViewAt(seqno)
		out.Transactions = append(out.Transactions, ledger.TxID{View: view, Seqno: seqno}.String())
	}
	if found.Through < last {
		out.Next = max(found.Through+1, from)
	}
	return c.JSON(out)
}
