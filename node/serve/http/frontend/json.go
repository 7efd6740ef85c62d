package frontend

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/node/serve/http/server"
)

const (
	contentType     = "content-type"
	applicationJSON = "application/json"
)

func headerField(name, value string) server.Field { return server.Field{Name: name, Value: value} }

// Decode parses the request body as JSON into v, as CCF's JSON adapter does: GET bodies are ignored
// and an empty body is an empty object. The error is a 400 InvalidInput.
func (c *Context) Decode(v any) error {
	body := c.Req.Body
	if c.Req.Method == http.MethodGet || len(body) == 0 {
		body = []byte("{}")
	}
	body, err := textfile.Decode(body)
	if err != nil {
		return Errorf(http.StatusBadRequest, CodeInvalidInput, "The body cannot be read: %v.", err)
	}
	if err := json.Unmarshal(body, v); err != nil {
		return InvalidInput(body, err)
	}
	return nil
}

// InvalidInput returns the 400 for a body that is not JSON or has the wrong types. The text follows
// the shape of CCF's JSON library. Clients compare the code only.
func InvalidInput(body []byte, err error) *Error {
	text := err.Error()
	switch e := err.(type) { // encoding/json returns these unwrapped
	case *json.SyntaxError:
		line, column := lineAndColumn(body, int(e.Offset))
		text = fmt.Sprintf("[json.exception.parse_error.101] parse error at line %d, column %d: syntax error - %s", line, column, e)
	case *json.UnmarshalTypeError:
		text = fmt.Sprintf("[json.exception.type_error.302] At #/%s: type must be %s, but is %s",
			strings.ReplaceAll(e.Field, ".", "/"), e.Type, e.Value)
	}
	return Errorf(http.StatusBadRequest, CodeInvalidInput, "%s", text)
}

func lineAndColumn(body []byte, offset int) (line, column int) {
	before := body[:min(offset, len(body))]
	last := bytes.LastIndexByte(before, '\n')
	return 1 + bytes.Count(before, []byte("\n")), len(before) - 1 - last
}

// JSON responds 200 with v, and respects the accept header. A nil v answers 204. Keys of maps are
// sorted; the fields of structs must be declared in the order of their names.
func (c *Context) JSON(v any) error {
	if v == nil {
		c.Resp.Status = http.StatusNoContent
		return nil
	}
	if accept, ok := c.Req.Lookup("accept"); ok {
		if err := checkAccept(accept); err != nil {
			return err
		}
	}
	body, err := jsondoc.MarshalInOrder(v)
	if err != nil {
		return fmt.Errorf("rendering a response: %w", err)
	}
	return c.Raw(http.StatusOK, applicationJSON, body)
}

// Raw responds with the given body and ignores the accept header. An empty contentType sends none.
func (c *Context) Raw(status int, mime string, body []byte) error {
	c.Resp.Status, c.Resp.Body = status, body
	if mime != "" {
		c.Resp.Set(contentType, mime)
	}
	return nil
}

// checkAccept finds application/json in an accept header. Beside wildcards the comparison is exact:
// parameters other than q are not understood.
func checkAccept(accept string) error {
	found := false
	if accept == "" {
		return notAcceptable(accept)
	}
	for entry := range strings.SplitSeq(accept, ",") {
		entry = strings.Trim(entry, " \t")
		mime, q, hasQ := strings.Cut(entry, ";q=")
		if hasQ {
			if _, err := strconv.ParseFloat(q, 32); err != nil {
				return Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
					"Could not parse q-factor from MIME type in Accept header: %s", entry)
			}
		}
		kind, sub, ok := strings.Cut(mime, "/")
		name, _, _ := strings.Cut(sub, ";") // CCF ignores the rest, even if malformed
		if !ok || kind == "" || sub == "" || strings.Contains(name, "/") {
			return Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
				"Entry in Accept header is not a valid MIME type: %s", entry)
		}
		found = found || (kind == "*" || kind == "application") && (sub == "*" || sub == "json")
	}
	if !found {
		return notAcceptable(accept)
	}
	return nil
}

func notAcceptable(accept string) error {
	return Errorf(http.StatusNotAcceptable, CodeUnsupportedContentType,
		"No supported content type in accept header: %s\nOnly application/json is currently supported", accept)
}

// respondWithError makes err the response.
func (c *Context) respondWithError(err error) {
	e := toHTTPError(err)
	e.fillResponse(c.Resp, c.errorProtocol())
	if !e.tellsOutcome || c.Req.Attempt() == "" { // the libraries know only the node's form
		c.responseStyle().renderError(e, c.Resp)
	}
	c.execution.dropped, c.execution.answered = dropsRun(err), c.isHandlersAnswer(err)
	c.refusal = e
	c.traceException(err)
}

// fillResponse makes e the response, in the form of a protocol unless that is nil.
func (e *Error) fillResponse(resp *server.Response, p *Protocol) {
	resp.Reset()
	resp.Status, resp.Close = e.Status, e.Close
	resp.Set(contentType, applicationJSON)
	for _, f := range e.Header {
		resp.Set(f.Name, f.Value)
	}
	if p != nil {
		resp.Body = p.Error(e.messageWithDetails())
		return
	}
	resp.Body = e.Body()
}

type odataError struct {
	Code    string `json:"code"`
	Details []any  `json:"details,omitempty"`
	Message string `json:"message"`
}

// Body renders the OData error.
func (e *Error) Body() []byte {
	b, err := jsondoc.MarshalInOrder(map[string]odataError{"error": {e.Code, e.Details, e.Message}})
	if err != nil { // details hold a value that JSON cannot express
		b, _ = jsondoc.MarshalInOrder(map[string]odataError{"error": {e.Code, nil, e.Message}})
	}
	return b
}

// appendJSONMember returns the response's body with one more member at the end. It returns false
// when the body is not a JSON object, or already has that member.
func appendJSONMember(resp *server.Response, name string, value []byte) ([]byte, bool) {
	var have map[string]json.RawMessage
	body := bytes.TrimRight(resp.Body, " \t\r\n")
	if resp.Get(contentType) != applicationJSON ||
		json.Unmarshal(body, &have) != nil || have == nil {
		return nil, false
	}
	if _, taken := have[name]; taken {
		return nil, false
	}
	out := slices.Clone(body[:len(body)-1])
	if len(have) > 0 {
		out = append(out, ',')
	}
	out = append(append(append(out, '"'), name...), `":`...)
	return append(append(out, value...), '}'), true
}
