package models

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// echoRunner is a Runner whose outputs are its inputs.
type echoRunner struct {
	Runner
	runs int
}

func (e *echoRunner) RunJob(_ context.Context, _ *Version, job Job) error {
	e.runs++
	return job.Finish(&onnx.Model{}, job.Inputs)
}

// conflictingLedger is a ledger whose first transactions conflict. It keeps the one after them.
type conflictingLedger struct {
	frontend.Ledger
	state     *kv.Store
	conflicts int
	writes    ledger.WriteSet
	options   frontend.SubmitOptions
}

func (l *conflictingLedger) Begin() *kv.Tx    { return l.state.Begin() }
func (*conflictingLedger) View() ledger.View  { return 2 }
func (*conflictingLedger) CanReplicate() bool { return true }

func (*conflictingLedger) ReadIndex(context.Context) (ledger.Seqno, error)  { return 1, nil }
func (*conflictingLedger) WaitCommitted(context.Context, ledger.TxID) error { return nil }

func (l *conflictingLedger) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	if l.conflicts--; l.conflicts >= 0 {
		return ledger.TxID{}, refusal.ErrConflict
	}
	l.writes, l.options = tx.WriteSet(), o
	return ledger.TxID{View: 2, Seqno: 2}, nil
}

// newConflictingLedger returns a ledger with the model m, which is for all and records its tensors.
func newConflictingLedger(t *testing.T, conflicts int) *conflictingLedger {
	l := &conflictingLedger{state: kv.NewMemory(), conflicts: conflicts}
	t.Cleanup(func() { l.state.Close() })
	tx := l.Begin()
	defer tx.Release()
	fixture.Check(t, tables.Models.Put(tx, "m", tables.Model{Versions: []tables.ModelVersion{{
		Digest: strings.Repeat("0", 64), Callers: tables.Callers{Anyone: true, App: true},
		Record: tables.RecordTensors, Executor: onnx.Version1,
	}}}))
	l.state.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	return l
}

// post lets an actor handle one request.
func (l *conflictingLedger) post(t *testing.T, target, body string,
	a frontend.Actor) *server.Response {
	front := fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{a}, Ledger: func() frontend.Ledger { return l },
	}))(t)
	resp := &server.Response{}
	resp.Reset()
	front.Handle(t.Context(), server.NewSession(&server.Interface{}, "", nil),
		&server.Request{Method: "POST", Target: target, Body: []byte(body)}, resp)
	return resp
}

func TestAConflictComputesNothingAgain(t *testing.T) {
	l, runner := newConflictingLedger(t, 2), &echoRunner{}
	s := &Service{Store: runner, Random: rand.Reader}
	resp := l.post(t, "/app/v2/models/m/infer", `{"parameters":{"receipt":"later"},
		"inputs":[{"name":"x","datatype":"BOOL","shape":[],"data":[true]}]}`,
		frontend.Actor{Name: "app", Protocol: s.Protocol(nil)})

	a := fixture.Must(protocol.ParseAnswer(resp.Body, ""))(t)
	fixture.Equal(t, runner.runs, 1)
	fixture.Equal(t, a.Transaction, "2.2")
	fixture.Equal(t, fixture.Must(protocol.ParseClaims(a.Claims))(t).Executor, onnx.Version1)
	fixture.Equal(t, l.options, frontend.SubmitOptions{Claims: claimsDigest(a.Claims), Stamp: true})
	rows, _ := l.writes.Map(RecordsTable)
	var list []inferenceRecord
	fixture.Check(t, json.Unmarshal(rows.Writes[0].Value, &list))
	if len(list) != 1 || list[0].ClaimsDigest != l.options.Claims.Hex() {
		t.Errorf("the transaction records %s", rows.Writes[0].Value)
	}
}

func TestOutputsThatAreTooLargeAreNotRendered(t *testing.T) {
	s := &Service{Store: &echoRunner{}}
	for size, want := range map[int]any{
		protocol.MaxOutputBytes: nil, protocol.MaxOutputBytes + 1: "400 InvalidInput: the outputs",
	} {
		r := &protocol.Request{Inputs: protocol.Tensors{"x": tensor.Vector(make([]int8, size)...)}}
		c := &frontend.Context{Session: &server.Session{}}
		err := s.runModel(t.Context(), c, &Version{}, r, func(inferenceResult) error { return nil })
		if want == nil {
			fixture.Check(t, err)
		} else {
			fixture.Fails(t, err, want)
		}
	}
}

func TestTheBearerOfATokenHasInnerTimesByIssuerAndSubject(t *testing.T) {
	fixture.Equal(t, identifyCaller(&frontend.Identity{Policy: "jwt", JWT: &frontend.JWT{
		KeyIssuer: "i", Payload: []byte(`{"aud":"a","sub":"s"}`),
	}}), callerID{Policy: "jwt", ID: "s", Issuer: "i"})
}

// recordTensor returns the row that an inference of one tensor writes.
func recordTensor(t *testing.T, datatype string, elements int,
	data string) ([]byte, *server.Response) {
	l, s := newConflictingLedger(t, 0), &Service{Store: &echoRunner{}, Random: rand.Reader}
	resp := l.post(t, "/app/v2/models/m/infer", fmt.Sprintf(`{"parameters":{"receipt":"later"},
		"inputs":[{"name":"x","datatype":%q,"shape":[%d],"data":[%s]}]}`, datatype, elements, data),
		frontend.Actor{Name: "app", Protocol: s.Protocol(nil)})
	rows, _ := l.writes.Map(RecordsTable)
	if len(rows.Writes) == 0 {
		return nil, resp
	}
	return rows.Writes[0].Value, resp
}

func TestTheSizeOfARecordDoesNotFollowItsValues(t *testing.T) {
	for datatype, values := range map[string][2]string{
		"BYTES": {`"positive"`, `"not detected"`}, "FP32": {"null", "-1.2345678e-10"},
		"INT64": {"1", "-9223372036854775808"}, "BOOL": {"true", "false"},
	} {
		short, _ := recordTensor(t, datatype, 1, values[0])
		long, _ := recordTensor(t, datatype, 1, values[1])
		fixture.Equal(t, len(short), len(long), datatype)
		fixture.Equal(t, json.Valid(short) && json.Valid(long), true, datatype)
	}
}

func TestARecordThatWouldHoldUpConsensusIsRefused(t *testing.T) {
	const elements = maxRecorded / 2 / 25 // of FP64, in request and answer
	row, resp := recordTensor(t, "FP64", elements, strings.Repeat("0,", elements-1)+"0")
	fixture.Equal(t, resp.Status, 413)
	fixture.Equal(t, len(row), 0)
}
