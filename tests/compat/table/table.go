// Package table has requests, and CCF's recorded responses to them without their values: status,
// error code, names of headers and the shape of the body. It makes the table from the recordings,
// and reduces other responses in the same way. Package play sends the requests to a node.
package table

import (
	"bytes"
	"compress/gzip"
	_ "embed" // for the table
	"encoding/json"
	"io"
)

// File is the path of the table in the repository.
const File = "tests/compat/table/answers.json.gz"

//go:embed answers.json.gz
var compressedTable []byte

// Table has all scenarios.
type Table struct {
	Note      string      `json:"note"`
	Scenarios []*Scenario `json:"scenarios"`
	// Excluded counts the responses that can only be compared with the recordings, by reason.
	Excluded map[string]int `json:"left"`
}

// Scenario has the steps for one new service, in order.
type Scenario struct {
	Name string `json:"name"`
	// Config is the node's configuration file, without addresses.
	Config map[string]any `json:"config"`
	// Files are other files in the same folder: certificates, and the keys of all people, made for
	// tests.
	Files map[string]string `json:"files"`
	// AcceptAll uses a constitution that accepts every valid proposal.
	AcceptAll bool   `json:"accept_all,omitempty"`
	Steps     []Step `json:"steps"`
}

// Step is a request. {{NAME}} in its texts is a placeholder for a value from an earlier response,
// for the id of a certificate (NAME_id), or for a text of this project.
type Step struct {
	ID         string      `json:"id"`
	As         string      `json:"as,omitempty"` // the owner of the client's certificate, "" for none
	On         string      `json:"on,omitempty"` // the interface, "" for main
	Method     string      `json:"method,omitempty"`
	Target     string      `json:"target,omitempty"`
	Headers    [][2]string `json:"headers,omitempty"`
	Body       *Text       `json:"body,omitempty"`
	Raw        *Text       `json:"raw,omitempty"`  // the whole request
	Signed     *Signed     `json:"sign,omitempty"` // a signed body
	SameBodyAs string      `json:"same,omitempty"` // the step whose body is sent again
	// Bind names parts of the response for later steps: json:/POINTER, header:NAME, or
	// header:NAME#path.
	Bind map[string]string `json:"bind,omitempty"`
	// AwaitCommit waits first until all earlier transactions are committed.
	AwaitCommit bool      `json:"settled,omitempty"`
	Want        *Response `json:"want,omitempty"` // nil for a step that only prepares others
}

// Text is a body: a text, perhaps repeated, or bytes that are not text.
type Text struct {
	Text  string `json:"text,omitempty"`
	Times int    `json:"times,omitempty"`
	Bytes []byte `json:"bytes,omitempty"`
}

// Content returns the bytes to send.
func (t *Text) Content() []byte {
	if t.Bytes != nil {
		return t.Bytes
	}
	return bytes.Repeat([]byte(t.Text), max(t.Times, 1))
}

// Signed is a COSE_Sign1 message that is signed when it is sent.
type Signed struct {
	By string `json:"by"`
	// protected; TIME stands for the time, and KID for the bytes of a text
	Head    [][2]any `json:"head"`
	Payload string   `json:"payload,omitempty"`
	Fault   string   `json:"fault,omitempty"`
}

// Placeholders in the protected header.
const (
	Now       = "{{seconds}}"
	HourAgo   = "{{seconds an hour ago}}"
	NowAsText = "{{seconds as text}}"
)

// Faults of a signed message.
const (
	WrongSignature = "signature"
	WrongPayload   = "payload"
	NoPayload      = "no payload"
	NoTag          = "no tag"
	OneByteMore    = "one byte more"
	UnprotectedKid = "kid not protected"
)

// Response is CCF's response.
type Response struct {
	Status  int      `json:"status"` // 0 for any, where CCF's node ended
	Code    string   `json:"code,omitempty"`
	Headers []string `json:"headers,omitempty"`
	Body    Shape    `json:"body,omitempty"`
}

// Read returns the table of this project.
func Read() (*Table, error) {
	z, err := gzip.NewReader(bytes.NewReader(compressedTable))
	if err != nil {
		return nil, err
	}
	t := new(Table)
	return t, json.NewDecoder(z).Decode(t)
}

// Write writes a table, compressed.
func (t *Table) Write(to io.Writer) error {
	z, err := gzip.NewWriterLevel(to, gzip.BestCompression)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(z).Encode(t); err != nil {
		return err
	}
	return z.Close()
}
