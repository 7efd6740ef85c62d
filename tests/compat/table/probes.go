package table

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// probeCall is a step of the JavaScript recordings.
type probeCall struct {
	ID, Probe, Kind string
	Request         struct {
		Method, Target string
		Headers        [][2]string
		Body           *recordedBody
		Certificate    string          `json:"client_certificate"`
		Raw            []byte          `json:"raw_b64"`
		Actions        json.RawMessage `json:"actions"`
	}
	Status  int
	Headers [][2]string
	Body    *recordedBody
	Outcome any
}

const (
	apiVersionQuery      = "?{{AV}}"
	createProposalPath   = "/gov/members/proposals:create" + apiVersionQuery
	runtimeOptionsAction = `{"name":"set_js_runtime_options","args":{"max_heap_bytes":104857600,"max_stack_bytes":1048576,"max_execution_time_ms":5000,"log_exception_details":false,"return_exception_details":false,"max_cached_interpreters":10}}`
)

func fromProbes(dir string, excluded map[string]int) (*Scenario, error) {
	s := &Scenario{Name: "jsprobes", AcceptAll: true, Files: map[string]string{},
		Config: map[string]any{
			"command": map[string]any{"type": "Start", "start": map[string]any{
				"members": []any{map[string]any{
					"certificate_file":           "member0_cert.pem",
					"encryption_public_key_file": "member0_enc_pubk.pem",
				}},
				"service_configuration": map[string]any{"recovery_threshold": 1},
			}},
			"network":           map[string]any{"rpc_interfaces": map[string]any{"main": map[string]any{}}},
			"ledger_signatures": map[string]any{"delay": "100ms"},
		}}
	for _, name := range []string{
		"member0_cert", "member0_privk", "member0_enc_pubk", "user0_cert",
		"user0_privk", "user1_cert",
	} {
		b, err := os.ReadFile(filepath.Join(dir, "keys", name+".pem"))
		if err != nil {
			return nil, err
		}
		s.Files[name+".pem"] = string(b)
	}
	var all struct{ Calls []*probeCall }
	if err := readJSON(&all, dir, "calls.json"); err != nil {
		return nil, err
	}
	s.addOpeningSteps()
	clean, issuers, wait := "", collectIssuers(all.Calls), false
	for _, c := range all.Calls {
		if c.Kind == "wait_commit" {
			wait = true
			continue
		}
		if c.Probe != clean { // options and issuers of the previous probe must not matter
			clean = c.Probe
			s.addSetupProposal("options", runtimeOptionsAction)
			for _, issuer := range issuers {
				s.addSetupProposal("issuer",
					fmt.Sprintf(`{"name":"remove_jwt_issuer","args":{"issuer":%q}}`,
						issuer))
			}
		}
		step, err := c.toStep(dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.ID, err)
		}
		step.AwaitCommit, wait = wait, false
		s.addStep(step, excluded)
	}
	return s, nil
}

// addOpeningSteps repeats the recorder's first steps: the member activates, adds users and opens
// the service.
func (s *Scenario) addOpeningSteps() {
	digests := "/gov/members/state-digests/{{member0_id}}"
	s.Steps = []Step{
		{ID: "digest", Method: "POST", Target: digests + ":update" + apiVersionQuery, Headers: signedHeaders, Signed: signedByMember("state_digest", ""), Bind: map[string]string{"DIG": "json:/stateDigest"}},
		{ID: "ack", Method: "POST", Target: digests + ":ack" + apiVersionQuery, Headers: signedHeaders, Signed: signedByMember("ack", `{"stateDigest":"{{DIG}}"}`)},
	}
	s.addSetupProposal("people",
		`{"name":"set_user","args":{"cert":"{{user0_cert}}","user_data":{"role":"auditor","n":1,"nested":{"a":[1,2,null]}}}}`,
		`{"name":"set_user","args":{"cert":"{{user1_cert}}"}}`,
		`{"name":"set_member_data","args":{"member_id":"{{member0_id}}","member_data":{"team":"gold"}}}`,
		`{"name":"transition_service_to_open","args":{"next_service_identity":"{{service_cert}}"}}`)
}

var signedHeaders = [][2]string{{"host", "golden.example"}, {"content-type", "application/cose"}}

func signedByMember(kind, payload string) *Signed {
	return &Signed{
		By: "member0", Payload: payload, Head: [][2]any{
			{1, -35}, {4, "{{member0_id}}"}, {"ccf.gov.msg.type", kind}, {"ccf.gov.msg.created_at", Now},
		},
	}
}

// proposalStep returns a step that proposes actions.
func proposalStep(id string, actions string) *Step {
	return &Step{
		ID: id, Method: "POST", Target: createProposalPath, Headers: signedHeaders,
		Signed: signedByMember("proposal", `{"actions":`+actions+`}`),
	}
}

func (s *Scenario) addSetupProposal(id string, actions ...string) {
	step := proposalStep(id, "["+strings.Join(actions, ",")+"]")
	step.AwaitCommit = id == "options" && len(s.Steps) < 5 // the service must be open
	s.Steps = append(s.Steps, *step)
}

func collectIssuers(calls []*probeCall) []string {
	found := map[string]bool{}
	for _, c := range calls {
		var actions []struct{ Args json.RawMessage }
		_ = json.Unmarshal(c.Request.Actions, &actions) // some are faulty on purpose
		for _, a := range actions {
			var args struct{ Issuer string }
			if json.Unmarshal(a.Args, &args) == nil && args.Issuer != "" {
				found[args.Issuer] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func (c *probeCall) toStep(dir string) (s *Step, err error) {
	short := strings.TrimPrefix(c.ID, c.Probe+"/")
	switch c.Kind {
	case "deploy":
		var actions []byte
		if actions, err = deployAction(filepath.Join(dir, "bundles", c.Probe)); err != nil {
			return nil, err
		}
		s = proposalStep(c.ID, string(actions))
	case "proposal":
		s = proposalStep(c.ID, string(c.Request.Actions))
	default:
		q := &c.Request
		s = &Step{
			ID: c.ID, As: q.Certificate, Method: q.Method, Target: q.Target, Headers: q.Headers,
		}
		if s.Body, err = q.Body.toText(); err != nil {
			return nil, err
		}
		if q.Raw != nil {
			s.Raw = &Text{Bytes: q.Raw}
		}
	}
	s.Bind = map[string]string{"txid:" + short: "header:x-ms-ccf-transaction-id"}
	if c.Outcome != nil {
		s.Want = &Response{}
		return s, nil
	}
	s.Want, err = normalizeRecorded(c.Status, c.Headers, c.Body)
	return s, err
}

// deployAction returns the action that installs the bundle of a folder.
func deployAction(dir string) ([]byte, error) {
	var metadata json.RawMessage
	if err := readJSON(&metadata, dir, "app.json"); err != nil {
		return nil, err
	}
	type module struct {
		Name   string `json:"name"`
		Module string `json:"module"`
	}
	var modules []module
	src := os.DirFS(filepath.Join(dir, "src"))
	err := walkFiles(src, func(name string, text []byte) {
		modules = append(modules, module{name, string(text)})
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal([]any{map[string]any{
		"name": "set_js_app", "args": map[string]any{"bundle": map[string]any{
			"metadata": metadata, "modules": modules,
		}},
	}})
}
