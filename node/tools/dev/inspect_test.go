package dev

import (
	"testing"

	"concordat/js-apps/api"
	"concordat/node/endpoints/js"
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
