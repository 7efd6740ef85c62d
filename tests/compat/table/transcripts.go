package table

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// transcriptRecord is a request of the HTTP recordings. One that only prepares others has no
// response.
type transcriptRecord struct {
	ID, Group, As, Node, Interface, HTTP, Method, Path string
	Seq                                                int
	PathTemplate                                       string                     `json:"path_template"`
	Headers                                            map[string]json.RawMessage `json:"request_headers"`
	Body                                               *recordedBody              `json:"request_body"`
	BodyTemplate                                       string                     `json:"request_body_template"`
	Raw                                                *recordedBody              `json:"raw_request"`
	COSE                                               *recordedSign1
	Binds                                              map[string]string
	Status                                             *int
	Answered                                           map[string]json.RawMessage `json:"response_headers"`
	Answer                                             *recordedBody              `json:"response_body"`
}

// lastOfOneNode is the last record before the scenario needs more nodes.
const lastOfOneNode = 1843

// exclusionReason returns the reason why the table cannot have a record, "" if it can.
func (r *transcriptRecord) exclusionReason() string {
	switch {
	case r.Group == "15-tls":
		return "handshakes"
	case r.Node != "n0", r.Seq > lastOfOneNode, r.Group == "19-bad-accepted-endpoints":
		return "several nodes, or a node that ends"
	case r.HTTP != "1.1", r.Interface == "caps", r.Interface == "h2":
		return "HTTP/2, and limits of connections"
	case r.Group == "00-startup":
		return "how fast a node starts"
	}
	return ""
}

// timingDependent lists responses that depend on the client's speed, or on requests that the
// recordings lack.
var timingDependent = []string{
	"01-opening.open.right-after", "10-js.hist.pending", "11-historical.pending",
	"11-historical.public.range-first", "12-http.metrics-after", "07-actions.jwt-refresh-metrics",
	"13-interfaces.caps.fourth-metrics", "historical-range/range",
}

// needsCommit lists records before which the recorder waited for a commit.
var needsCommit = []string{
	"01-opening.ready-app-after", "07-actions.set_service_certificate_validity.network",
	"10-js.hist.first", "11-historical.private.first",
}

func fromTranscripts(dir string, excluded map[string]int) (*Scenario, error) {
	var ids struct{ Files map[string]string }
	s := &Scenario{Name: "transcripts"}
	if err := cmp.Or(readJSON(&s.Config, dir, "config-n0.json"),
		readJSON(&ids, dir, "identities.json")); err != nil {
		return nil, err
	}
	s.Files = ids.Files
	s.Files["member0_data.json"] = `{"name":"zero","is_operator":true}`
	s.Files["service_data.json"] = `{"name":"transcript service","nested":{"a":[1,2,3]}}`
	s.Files["node_data.json"] = `{"node_name":"n0","n":0}`
	records, err := readRecords(dir)
	if err != nil {
		return nil, err
	}
	m, named := &stepBuilder{sent: map[string]string{}, bound: map[string]string{}}, false
	for _, r := range records {
		if why := r.exclusionReason(); why != "" {
			if r.Status != nil {
				excluded[why]++
			}
			continue
		}
		step, err := m.buildStep(r)
		if err != nil {
			return nil, err
		}
		// the recording lacks the request that gave this name
		if step.Target == "{{SNAP}}" && !named {
			named = true
			s.Steps = append(s.Steps, Step{
				ID: "snapshot", Method: "GET", Target: "/node/snapshot",
				Headers: [][2]string{{"host", "x"}},
				Bind:    map[string]string{"SNAP": "header:location#path"},
			})
		}
		s.addStep(step, excluded)
	}
	return s, nil
}

// addStep removes the response of a step that depends on the clock.
func (s *Scenario) addStep(step *Step, excluded map[string]int) {
	if slices.Contains(timingDependent, step.ID) {
		excluded["how fast a client is"]++
		step.Want = nil
	}
	s.Steps = append(s.Steps, *step)
}

func readRecords(dir string) (all []*transcriptRecord, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "[0-9]*.json"))
	if err != nil {
		return nil, err
	}
	for _, name := range append(files, filepath.Join(dir, "held-out-steps.json")) {
		var list []*transcriptRecord
		if err := readJSON(&list, name); err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	slices.SortStableFunc(all, func(a, b *transcriptRecord) int { return a.Seq - b.Seq })
	return all, nil
}

// stepBuilder turns records into steps, in order.
type stepBuilder struct {
	sent  map[string]string // recorded signed body → the first step with it
	bound map[string]string // recorded transaction id → its name
}

func (m *stepBuilder) buildStep(r *transcriptRecord) (*Step, error) {
	s := &Step{
		ID: r.ID, As: strings.TrimPrefix(r.As, "anonymous"),
		On: strings.TrimPrefix(r.Interface, "main"), Method: r.Method,
		Target: cmp.Or(r.PathTemplate, r.Path), Bind: r.Binds,
		AwaitCommit: slices.Contains(needsCommit, r.ID),
	}
	var err error
	if s.Headers, err = m.buildHeaders(r); err != nil {
		return nil, err
	}
	if s.Raw, err = r.Raw.toText(); err != nil {
		return nil, err
	}
	switch {
	case r.COSE != nil:
		old := ""
		if r.Body != nil && r.Body.B64 != nil {
			old = base64.StdEncoding.EncodeToString(r.Body.B64)
		}
		if s.SameBodyAs = m.sent[old]; s.SameBodyAs == "" {
			s.Signed = r.COSE.toSigned(r.Path)
		}
		if old != "" && s.SameBodyAs == "" {
			m.sent[old] = r.ID
		}
	case r.BodyTemplate != "":
		s.Body = &Text{Text: r.BodyTemplate}
	default:
		if s.Body, err = r.Body.toText(); err != nil {
			return nil, err
		}
	}
	if r.Status == nil {
		return s, nil
	}
	var headers [][2]string
	for name, raw := range r.Answered {
		list, err := decodeHeaderValues(raw)
		if err != nil {
			return nil, err
		}
		headers = append(headers, [2]string{name, list[0]})
		for bound, where := range r.Binds {
			if where == "header:"+name {
				m.bound[list[0]] = bound
			}
		}
	}
	s.Want, err = normalizeRecorded(*r.Status, headers, r.Answer)
	return s, err
}

var repeatPattern = regexp.MustCompile(`^<repeat "(.)" x (\d+)>$`)

// buildHeaders returns them in the order host, content-type, the others, the length.
func (m *stepBuilder) buildHeaders(r *transcriptRecord) (list [][2]string, err error) {
	rank := func(name string) int {
		return map[string]int{
			"host": -2, "content-type": -1, "content-length": 1, "transfer-encoding": 1,
		}[name]
	}
	names := slices.SortedFunc(maps.Keys(r.Headers), func(a, b string) int {
		return cmp.Or(rank(a)-rank(b), strings.Compare(a, b))
	})
	for _, name := range names {
		all, err := decodeHeaderValues(r.Headers[name])
		if err != nil {
			return nil, err
		}
		if x := repeatPattern.FindStringSubmatch(name); x != nil {
			n, _ := strconv.Atoi(x[2])
			name = strings.Repeat(x[1], n)
		}
		for _, v := range all {
			if name == "x-ms-ccf-transaction-id" {
				v = m.txPlaceholder(r, v)
			}
			list = append(list, [2]string{name, v})
		}
	}
	return list, nil
}

// txPlaceholder returns the name of a recorded id. Two ids come from answers that the recordings
// lack.
func (m *stepBuilder) txPlaceholder(r *transcriptRecord, id string) string {
	if name := m.bound[id]; name != "" {
		return "{{" + name + "}}"
	}
	switch id {
	case "2.319":
		return "{{HP1}}"
	case "2.320":
		return "{{HR1}}"
	}
	return id
}

// recordedSign1 is a recorded COSE_Sign1 request.
type recordedSign1 struct {
	Type             *string `json:"msg_type"`
	At               *int64  `json:"created_at"`
	Alg              *int64
	Kid              *string
	Signer, Mutation string
	Proposal         string `json:"proposal_id"`
	ProposalTemplate string `json:"proposal_id_template"`
	Payload          *recordedBody
	PayloadTemplate  string `json:"payload_template"`
}

// faults has the faults of recorded messages outside their protected header.
var faults = map[string]string{
	"signature bit flipped": WrongSignature, "signature altered": WrongSignature,
	"last payload byte flipped after signing": WrongPayload, "payload altered": WrongPayload,
	"payload nil": NoPayload, "no CBOR tag 18": NoTag, "untagged": NoTag,
	"one extra byte after the envelope":  OneByteMore,
	"kid only in the unprotected header": UnprotectedKid,
}

func (c *recordedSign1) toSigned(path string) *Signed {
	s := &Signed{By: c.Signer, Payload: c.PayloadTemplate, Fault: faults[c.Mutation]}
	if text, err := c.Payload.toText(); s.Payload == "" && err == nil && text != nil {
		s.Payload = text.Text
	}
	if c.Mutation == "signed by another key" {
		s.By = "member1"
	}
	prefix := "ccf.gov.msg."
	if c.Mutation == "header names use ccf.msg." ||
		strings.HasPrefix(path, "/app/") && c.Mutation != "governance header names" &&
			(c.Type == nil || *c.Type == "app") {
		prefix = "ccf.msg."
	}
	add := func(name, value any) { s.Head = append(s.Head, [2]any{name, value}) }
	if c.Alg != nil {
		add(1, *c.Alg)
	}
	if c.Kid != nil {
		add(4, *c.Kid)
	}
	switch {
	case c.Mutation == "message type is an integer":
		add(prefix+"type", 7)
	case c.Type != nil:
		add(prefix+"type", *c.Type)
	}
	if c.At != nil {
		add(prefix+"created_at", c.createdAt())
	}
	if id := cmp.Or(c.ProposalTemplate, c.Proposal); id != "" {
		add(prefix+"proposal_id", id)
	}
	if strings.HasPrefix(c.Mutation, "unknown extra protected header") {
		add("x.extra", "y")
	}
	return s
}

func (c *recordedSign1) createdAt() any {
	switch {
	case c.Mutation == "created_at one hour ago":
		return HourAgo
	case c.Mutation == "created_at is text":
		return NowAsText
	case *c.At > 1 && *c.At < 5_000_000_000:
		return Now
	}
	return *c.At
}
