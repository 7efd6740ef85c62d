package gov_test

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// record is one recorded exchange with a CCF service.
type record struct {
	ID           string
	Seq          int
	Method       string
	Path         string
	PathTemplate string `json:"path_template"`
	Binds        map[string]string
	Headers      map[string]any `json:"request_headers"`
	Body         *content       `json:"request_body"`
	COSE         *signedBody
	Status       int            // 0 for steps whose response is stored elsewhere
	RespHeaders  map[string]any `json:"response_headers"`
	RespBody     *content       `json:"response_body"`
	Volatile     []string
}

type content struct {
	UTF8     *string
	B64      *string
	Stripped any // has CCF's own wording
}

func (c *content) bytes() []byte {
	switch {
	case c == nil:
		return nil
	case c.UTF8 != nil:
		return []byte(*c.UTF8)
	case c.B64 != nil:
		b, _ := base64.StdEncoding.DecodeString(*c.B64)
		return b
	}
	return nil
}

type signedBody struct {
	Type               *string `json:"msg_type"`
	CreatedAt          uint64  `json:"created_at"`
	Signer             string
	Mutation           string
	ProposalTemplate   string          `json:"proposal_id_template"`
	PayloadTemplateRaw json.RawMessage `json:"payload_template"`
	Payload            *content
}

// template returns the payload with placeholders, if it has any.
func (s *signedBody) template() (string, bool) {
	var text string
	if json.Unmarshal(s.PayloadTemplateRaw, &text) == nil && text != "" {
		return text, true
	}
	var c content
	if json.Unmarshal(s.PayloadTemplateRaw, &c) == nil && c.UTF8 != nil {
		return *c.UTF8, true
	}
	return "", false
}

// groups are the recordings about governance.
var groups = []string{
	"01-opening", "04-gov-read", "05-gov-signed", "06-proposal-life",
	"07-actions", "14-constitution",
}

func records(t *testing.T) []record {
	t.Helper()
	var all, held []record
	for _, g := range groups {
		var part []record
		fixture.JSON(t, &part, "http-transcripts", g+".json")
		all = append(all, part...)
	}
	fixture.JSON(t, &held, "http-transcripts", "held-out-steps.json")
	for _, r := range held {
		if slices.ContainsFunc(groups, func(g string) bool {
			return strings.HasPrefix(r.ID, g+".")
		}) {
			r.Status = 0
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b record) int { return a.Seq - b.Seq })
	return all
}

var placeholder = regexp.MustCompile(`\{\{(\w+)\}\}`)

// replay plays records against a service.
type replay struct {
	*service
	values map[string]string // of placeholders, in this run
	old    map[string]string // recorded values, and those of this run
}

// fill replaces placeholders; false when a value is not known.
func (p *replay) fill(text string) (string, bool) {
	known := true
	out := placeholder.ReplaceAllStringFunc(text, func(m string) string {
		v, ok := p.values[strings.Trim(m, "{}")]
		known = known && ok
		return v
	})
	return out, known
}

// fillJSON does the same in JSON text, where texts are inside strings.
func (p *replay) fillJSON(text string) (string, bool) {
	quoted := replay{values: map[string]string{}}
	for name, value := range p.values {
		if strings.HasPrefix(name, "DEFAULT_") || strings.HasPrefix(name, "CCF_") {
			value = jsonText(value)
		}
		quoted.values[name] = value
	}
	return quoted.fill(text)
}

// Replays every recorded request to /gov, in order, against a service founded with the same
// members, and compares the responses.
func TestRecordedGovernance(t *testing.T) {
	all := records(t)
	p := &replay{service: newService(t), values: map[string]string{
		"AV": "api-version=2024-07-01", "PV": "api-version=2023-06-01-preview",
		"CCF_LOGGING_APP": "export function f () { return {} }",
		"DEFAULT_VALIDATE": constitution.Files()[0].Text + "\n" +
			constitution.Files()[1].Text + "\n",
		"DEFAULT_ACTIONS":      "\n" + constitution.Files()[3].Text,
		"DEFAULT_CONSTITUTION": founding,
	}, old: map[string]string{}}
	for name, person := range p.people {
		p.values[name+"_id"] = person.id
	}
	p.values["node0_id"], p.values["service_cert"] = recordedNode, jsonText(p.cert)
	compared := 0
	for i := range all {
		if p.step(t, &all[i]) {
			compared++
		}
	}
	if compared < 350 {
		t.Errorf("only %d answers were compared", compared)
	}
}

// jsonText returns a text as it appears inside a JSON string.
func jsonText(s string) string {
	b := jsondoc.AppendString(nil, s)
	return string(b[1 : len(b)-1])
}

// skipped lists steps that are not replayed: those that reach the time limit of five seconds again
// and again, one during which the view changed in the recording, and a HEAD, which CCF refuses.
var skipped = []string{
	"04-gov-read.info-head", "votefail3", ".loop", "14-constitution.final-list",
	"14-constitution.bad-validate.other",
}

func (p *replay) step(t *testing.T, r *record) bool {
	path := r.PathTemplate
	if path == "" {
		path = r.Path
	}
	if slices.ContainsFunc(skipped, func(s string) bool { return strings.Contains(r.ID, s) }) {
		return false
	}
	if strings.Contains(string(r.RespBody.bytes()), "MissingApiVersionParameter") {
		return false // it succeeds since CCF 7.0.13, and would change what follows
	}
	if r.ID == "07-actions.set_service_certificate_validity.network" {
		p.values["service_cert2"] = jsonText(p.currentCert())
	}
	if !strings.HasPrefix(path, "/gov/") {
		return false
	}
	path, known := p.fill(path)
	body, signed := p.body(t, r)
	if !known || !signed {
		return false
	}
	resp := p.call(r.Method, path, body, r.Headers)
	p.bind(r, resp)
	if r.Status == 0 {
		if resp.Status >= 500 && !strings.Contains(string(resp.Body), "Failed to") {
			t.Errorf("%s: %d %s", r.ID, resp.Status, resp.Body)
		}
		return false
	}
	p.compare(t, r, resp)
	return true
}

// body returns the recorded body, signed again where it has values of this run.
func (p *replay) body(t *testing.T, r *record) ([]byte, bool) {
	if r.COSE == nil {
		return r.Body.bytes(), true
	}
	template, dynamic := r.COSE.template()
	dynamic = dynamic && placeholder.MatchString(template) || r.COSE.ProposalTemplate != "" ||
		r.Body != nil && r.Body.Stripped != nil
	if !dynamic || r.COSE.Mutation != "" {
		return r.Body.bytes(), true
	}
	if template == "" {
		template = string(r.COSE.Payload.bytes())
	}
	payload, ok := p.fillJSON(template)
	proposal, known := p.fill(r.COSE.ProposalTemplate)
	if !ok || !known || r.COSE.Type == nil {
		return nil, false
	}
	return p.sign(t, r.COSE.Signer, *r.COSE.Type, r.COSE.CreatedAt, proposal, payload), true
}

// bind remembers values that later records refer to.
func (p *replay) bind(r *record, resp *server.Response) {
	for name, selector := range r.Binds {
		pointer, ok := strings.CutPrefix(selector, "json:/")
		if !ok {
			continue
		}
		var here, there map[string]any
		_ = json.Unmarshal(resp.Body, &here)
		_ = json.Unmarshal(r.RespBody.bytes(), &there)
		if v, ok := here[pointer].(string); ok {
			p.values[name] = v
			if was, ok := there[pointer].(string); ok && was != "" {
				p.old[was] = v
			}
		}
	}
}

func (p *replay) compare(t *testing.T, r *record, resp *server.Response) {
	t.Helper()
	want := string(r.RespBody.bytes())
	if resp.Status != r.Status {
		t.Errorf("%s: status %d, want %d\n got %.400s\nwant %.400s", r.ID, resp.Status,
			r.Status, resp.Body, want)
		return
	}
	for _, name := range []string{"content-type", "www-authenticate"} {
		recorded, _ := r.RespHeaders[name].(string)
		fixture.Equal(t, resp.Get(name), recorded, r.ID, "header", name)
	}
	_, hadID := r.RespHeaders["x-ms-ccf-transaction-id"]
	fixture.Equal(t, resp.Get("x-ms-ccf-transaction-id") != "", hadID, r.ID,
		"transaction id header")
	if slices.Contains(r.Volatile, "body") || r.Method == "HEAD" {
		return
	}
	if filled, changed := p.fill(want); changed && placeholder.MatchString(want) {
		want = filled
	}
	p.sameBody(t, r, string(resp.Body), want)
}

func (p *replay) sameBody(t *testing.T, r *record, got, want string) {
	t.Helper()
	var a, b any
	if json.Unmarshal([]byte(want), &b) != nil ||
		r.RespHeaders["content-type"] != "application/json" {
		fixture.Equal(t, got, want, r.ID, "body")
		return
	}
	if err := json.Unmarshal([]byte(got), &a); err != nil {
		t.Errorf("%s: body is no JSON: %s", r.ID, got)
		return
	}
	if canonical, err := jsondoc.Canonical([]byte(got)); err != nil || string(canonical) != got {
		t.Errorf("%s: body is not in canonical form: %s", r.ID, got)
	}
	d := &differ{replay: p, record: r}
	d.value("", a, b)
	for _, line := range d.lines {
		t.Errorf("%s: %s", r.ID, line)
	}
}
