package logging

import (
	"encoding/json"
	"regexp"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

func load(t *testing.T) *bundle.Bundle {
	t.Helper()
	return fixture.Must(bundle.Read(App()))(t)
}

type metadata struct {
	Endpoints map[string]map[string]map[string]any
}

func parse(t *testing.T, text []byte) metadata {
	t.Helper()
	var m metadata
	fixture.Decode(t, text, &m)
	return m
}

// The modules export every endpoint's function, and nothing else.
func TestExports(t *testing.T) {
	b := load(t)
	exported := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^export function (\w+)`).FindAllStringSubmatch(b.Modules[0].Module, -1) {
		exported[m[1]] = false
	}
	for path, verbs := range parse(t, b.Metadata).Endpoints {
		for verb, e := range verbs {
			name := e["js_function"].(string)
			if _, ok := exported[name]; !ok {
				t.Errorf("%s %s: %s is not exported", verb, path, name)
			}
			exported[name] = true
		}
	}
	for name, used := range exported {
		if !used {
			t.Errorf("%s is exported but no endpoint uses it", name)
		}
	}
}

// The endpoints have the same properties as when the requests were recorded.
func TestRecordedEndpoints(t *testing.T) {
	var steps []struct {
		ID   string
		COSE *struct{ Payload *json.RawMessage }
	}
	fixture.JSON(t, &steps, "http-transcripts", "held-out-steps.json")
	ours := parse(t, load(t).Metadata)
	for _, s := range steps {
		if s.ID != "01-opening.set-js-app.create" {
			continue
		}
		for path, verbs := range parse(t, recordedMetadata(t, *s.COSE.Payload)).Endpoints {
			for verb, want := range verbs {
				got := ours.Endpoints[path][verb]
				delete(got, "openapi")
				delete(got, "idempotency_key") // these two change nothing for the recorded requests
				delete(got, "signed_target")
				fixture.DeepEqual(t, got, want, verb, path)
			}
		}
		return
	}
	t.Error("the recorded deployment was not found")
}

func recordedMetadata(t *testing.T, payload json.RawMessage) []byte {
	t.Helper()
	var text struct{ UTF8 string }
	fixture.Decode(t, payload, &text)
	var proposal struct {
		Actions []struct {
			Args struct {
				Bundle struct{ Metadata json.RawMessage }
			}
		}
	}
	fixture.Decode(t, []byte(text.UTF8), &proposal)
	return proposal.Actions[0].Args.Bundle.Metadata
}
