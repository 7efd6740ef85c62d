package membership

import (
	"encoding/json"
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
)

// recordedBodies adds the recorded exchanges of joining nodes as seeds.
func recordedBodies(f *testing.F, pick func(r *recorded) []byte) {
	for _, name := range fixture.Optional(f, "ccf-services/*/wire/*.json") {
		var r recorded
		if json.Unmarshal(fixture.File(f, name), &r) == nil {
			f.Add(pick(&r))
		}
	}
}

// Anybody can send a request. Writing an accepted one and reading it again gives the same.
func FuzzParseRequest(f *testing.F) {
	recordedBodies(f, func(r *recorded) []byte { return r.Request.Body })
	f.Add([]byte(`{}`))
	f.Add(fixture.Must(Encode(&newNode(f, here).info, nil))(f))
	f.Fuzz(func(t *testing.T, body []byte) {
		req, err := ParseRequest(body)
		if err != nil {
			return
		}
		once := fixture.Must(Encode(&req.Info, req.Startup))(t)
		again, err := ParseRequest(once)
		if err != nil {
			if len(once) > MaxRequest {
				return // canonical text can be longer
			}
			t.Fatalf("written again it is refused: %v\n%s", err, once)
		}
		fixture.SlicesEqual(t, once, fixture.Must(Encode(&again.Info, again.Startup))(t), "became")
	})
}

// A joining node reads the response of any server that it takes for a node of its service.
func FuzzParseAnswer(f *testing.F) {
	recordedBodies(f, func(r *recorded) []byte { return []byte(r.Response.BodyText) })
	f.Add([]byte(`{"node_id":"x","node_status":"Pending"}`))
	trusted := newTestEnv(f, tables.ServiceOpening).joined(newNode(f, here), true)
	f.Add(fixture.Must(trusted.Encode())(f))
	f.Fuzz(func(t *testing.T, body []byte) {
		a, err := ParseResponse(body)
		if err != nil {
			return
		}
		if a.Status == tables.NodeTrusted &&
			(a.Network == nil || a.Network.ServiceKey == nil || len(a.Network.Secrets) == 0) {
			t.Fatal("accepted an answer without secrets for a trusted node")
		}
		once := fixture.Must(a.Encode())(t)
		again := fixture.Must(ParseResponse(once))(t)
		fixture.DeepEqual(t, once, fixture.Must(again.Encode())(t),
			"an answer changes when it is written again")
	})
}
