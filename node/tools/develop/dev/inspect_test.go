package dev

import (
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/node/serve/endpoints/js"
	"concordat/tests/fixture"
)

func TestARerunHasTheServicesOfTheNode(t *testing.T) {
	e := &Event{Call: &Call{NodeID: "n", ServiceKeys: [][]byte{{7}}}}
	var h api.Host
	js.New(js.Config{Host: recordedHost(nil, e)}).ProvideServices(&h)
	fixture.Equal(t, h.Self.NodeID, "n")
	fixture.SlicesEqual(t, fixture.Must(h.Self.ServiceKeys())(t)[0], []byte{7})
	fixture.Fails(t, fixture.Err(h.SNP.VerifySNP([]byte{1}, []byte{1}, nil, nil)), "SEV-SNP: ")
}

func TestARerunLoadsAModuleThatNamesTheIndex(t *testing.T) {
	p := &ledgerPrefix{entry: &ledger.Entry{}, state: newState()}
	defer p.state.Close()
	tx := p.state.Begin()
	defer tx.Release()
	tx.Map(js.GovernedTables.Modules).Put([]byte("/m.js"),
		[]byte("const {getSeqnos} = concordat.index; export const f = () => ({statusCode: 201})"))
	p.state.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	e := &Event{TxID: "2.2"}
	e.addTrace(&js.Trace{
		Endpoint: api.Endpoint{Module: "/m.js", Function: "f"}, Request: &api.Request{},
		Tables: js.GovernedTables, Indexed: true,
	})
	var r Rerun
	fixture.Check(t, r.rerunRequest(t.Context(), p, e))
	fixture.Equal(t, r.Run.Status, 201)
}
