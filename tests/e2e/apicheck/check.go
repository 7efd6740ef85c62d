// Package apicheck compares responses of a service with the service's own OpenAPI documents. A test
// wraps the transport of its HTTP client, and every response is checked. Its status must be listed,
// its media type and its JSON must match the document, and an object must have no member that the
// document does not name. So a test fails if a document says less than the service does, or more.
//
// Responses that are possible on all paths are in no document. This package knows them
// (validateGeneric): an unknown path, a redirection, an interface that does not accept an endpoint.
package apicheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// undocumentedEndpoints are endpoints that nodes call. They are in no document, nor in CCF's.
var undocumentedEndpoints = []string{
	"POST /node/create", "POST /node/join", "POST /node/jwt_keys/refresh",
	"POST /node/network/nodes/set_retired_committed",
}

// undocumentedFilePrefix begins the paths of the files that operators and joining nodes fetch.
// Neither our document nor CCF's has them.
const undocumentedFilePrefix = "/node/snapshot"

// maxBody bounds the part of a response that is read.
const maxBody = 64 << 20

// Checker has the documents of one service. It is safe for concurrent use.
type Checker struct {
	client *http.Client
	base   string
	mu     struct {
		sync.Mutex
		documents map[string]*apiDocument // by actor, for governance with @ and the version
		seen      map[string]bool         // operations that were answered
		problems  map[string]bool
		answers   int
	}
}

// New makes a Checker. It fetches documents from a node's address, with a client of its own.
func New(client *http.Client, base string) *Checker {
	c := &Checker{client: client, base: base}
	c.mu.documents, c.mu.seen, c.mu.problems = map[string]*apiDocument{},
		map[string]bool{}, map[string]bool{}
	return c
}

// Problems returns every mismatch with a document, each once, in order.
func (c *Checker) Problems() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return sortedKeys(c.mu.problems)
}

// CountResponses returns how many responses were compared with a document, and how many operations
// gave them.
func (c *Checker) CountResponses() (answers, operations int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.answers, len(c.mu.seen)
}

// Transport returns a transport that checks the responses of next.
func (c *Checker) Transport(next http.RoundTripper) http.RoundTripper {
	return checkingTransport{c, next}
}

type checkingTransport struct {
	*Checker
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t checkingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		return resp, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		body = body[:len(body):len(body)]
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(body), errorReader{err}), resp.Body}
		return resp, nil // the caller will see it
	}
	closing := resp.Body
	resp.Body = struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(body), closing}
	if err := t.Check(req.Method, req.URL, resp, body); err != nil {
		t.mu.Lock()
		t.mu.problems[err.Error()] = true
		t.mu.Unlock()
	}
	return resp, nil
}

// CloseIdleConnections lets http.Client.CloseIdleConnections reach the transport that has them.
func (t checkingTransport) CloseIdleConnections() {
	if n, ok := t.next.(interface{ CloseIdleConnections() }); ok {
		n.CloseIdleConnections()
	}
}

type errorReader struct{ err error }

func (f errorReader) Read([]byte) (int, error) { return 0, f.err }

// Check compares one response with the document for its path.
func (c *Checker) Check(method string, at *url.URL, resp *http.Response, body []byte) error {
	path := at.EscapedPath() // a slash in a module's name does not separate parts of the path
	actor := pathActor(path)
	if actor == "" {
		path, actor = "/app"+path, "app" // other paths are the application's
	}
	name := actor
	if actor == "gov" && !slices.Contains(unversionedGovPaths, path) {
		name = c.govDocumentName(at.Query().Get("api-version"))
	}
	a := &observedResponse{method: method, path: path, resp: resp, body: body}
	op, doc, err := c.lookupOperation(name, a)
	if err != nil || doc == nil {
		return err
	}
	return a.annotateError(c.validateResponse(doc, op, a))
}

// unversionedGovPaths are the paths of governance without a version. Only its generated document
// has them.
var unversionedGovPaths = []string{"/gov/api", "/gov/commit", "/gov/tx", "/gov/receipt"}

// govDocumentName returns the version of a governance document. Requests without a version, or with
// an unknown one, are answered in the newest version.
func (c *Checker) govDocumentName(v string) string {
	if v != "" {
		if d, _ := c.fetchDocument("gov@"+v, false); d != nil {
			return "gov@" + v
		}
	}
	return "gov@2024-07-01"
}

func pathActor(path string) string {
	for _, actor := range []string{"node", "gov", "app"} {
		if strings.HasPrefix(path, "/"+actor+"/") {
			return actor
		}
	}
	return ""
}

// observedResponse is one response that is being checked.
type observedResponse struct {
	method, path string
	resp         *http.Response
	body         []byte
}

func (a *observedResponse) annotateError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %d: %w", a.method, a.path, a.resp.StatusCode, err)
}

func (a *observedResponse) mediaType() string {
	m, _, err := mime.ParseMediaType(a.resp.Header.Get("content-type"))
	if err != nil {
		return a.resp.Header.Get("content-type")
	}
	return m
}

// lookupOperation finds a request's operation in the document. Applications change, so their
// document is fetched again before a path counts as unknown.
func (c *Checker) lookupOperation(name string,
	a *observedResponse) (map[string]any, *apiDocument, error) {
	for _, refetch := range []bool{false, true} {
		if refetch && name != "app" {
			break
		}
		doc, err := c.fetchDocument(name, refetch)
		if err != nil || doc == nil {
			return nil, nil, err // a frontend that is not open has no document either
		}
		op, template := doc.findOperation(a.method, a.path)
		if op == nil && a.method == http.MethodHead { // an endpoint for GET also answers HEAD
			op, template = doc.findOperation(http.MethodGet, a.path)
		}
		if op != nil {
			c.mu.Lock()
			c.mu.seen[a.method+" "+template] = true
			c.mu.answers++
			c.mu.Unlock()
			return op, doc, nil
		}
	}
	doc, err := c.fetchDocument(name, false)
	return nil, doc, err
}

func (c *Checker) fetchDocument(name string, refetch bool) (*apiDocument, error) {
	c.mu.Lock()
	d, known := c.mu.documents[name]
	c.mu.Unlock()
	if known && !refetch {
		return d, nil
	}
	actor, version, _ := strings.Cut(name, "@")
	target := c.base + "/" + actor + "/api"
	if version != "" {
		target += "?api-version=" + url.QueryEscape(version)
	}
	resp, err := c.client.Get(target)
	if err != nil {
		return nil, nil // the node was stopped, which is not a fault of a document
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil || resp.StatusCode != http.StatusOK {
		return nil, nil
	}
	d = &apiDocument{}
	if err := json.Unmarshal(text, d); err != nil {
		return nil, fmt.Errorf("GET %s: %w", target, err)
	}
	c.mu.Lock()
	c.mu.documents[name] = d
	c.mu.Unlock()
	return d, nil
}

// validateResponse checks status, media type and body.
func (c *Checker) validateResponse(doc *apiDocument, op map[string]any, a *observedResponse) error {
	done, err := validateGeneric(doc, op, a)
	if done || err != nil {
		return err
	}
	responses, ok := op["responses"].(map[string]any)
	if !ok {
		return nil // nothing describes an application's operation without a schema
	}
	status := a.resp.StatusCode
	r, listed := responses[strconv.Itoa(status)]
	if !listed {
		if r, listed = responses["default"]; !listed || status < 400 {
			if pathActor(a.path) == "app" && status >= 400 {
				return nil // an application chooses the form of its errors, unless it documents one
			}
			return errors.New("the document does not list this status")
		}
	}
	content, _ := doc.resolveRef(r)["content"].(map[string]any)
	switch {
	case len(a.body) == 0:
		if _, json := content["application/json"]; json && a.method != http.MethodHead {
			return errors.New("the document promises a body")
		}
		return nil
	case len(content) == 0:
		if pathActor(a.path) == "app" {
			return nil
		}
		return fmt.Errorf("the document says nothing of its body, which is %s", a.mediaType())
	}
	media := a.mediaType()
	if media == "" && len(content) == 1 {
		media = sortedKeys(content)[0] // CCF sends none with the text of a proposal
	}
	mediaSpec, ok := content[media].(map[string]any)
	if !ok {
		return fmt.Errorf("media type %q is none of %v", media, sortedKeys(content))
	}
	if media != "application/json" {
		return nil
	}
	return doc.validateJSON(mediaSpec["schema"], a.body)
}

// validateGeneric reports whether a response is one of those that are possible on every path and in
// no document.
func validateGeneric(doc *apiDocument, op map[string]any,
	a *observedResponse) (done bool, err error) {
	status := a.resp.StatusCode
	switch {
	case slices.Contains(undocumentedEndpoints, a.method+" "+a.path), strings.HasPrefix(a.path,
		undocumentedFilePrefix):
		if status >= 400 {
			return true, validateErrorBody(a)
		}
		return true, nil
	case status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect:
		if a.resp.Header.Get("location") == "" {
			return true, errors.New("a redirection without location")
		}
		return true, nil
	case status == http.StatusGatewayTimeout && a.mediaType() == "text/plain":
		return true, nil // the primary did not answer the node that forwarded the request
	case status == http.StatusServiceUnavailable && len(a.body) == 0:
		// the interface does not accept the endpoint, or the document has its response
		return true, nil
	case a.method == http.MethodOptions && status == http.StatusNoContent &&
		a.resp.Header.Get("allow") != "":
		return true, nil
	case op != nil:
		return false, nil
	case status == http.StatusNotFound || status == http.StatusMethodNotAllowed:
		if status == http.StatusMethodNotAllowed && a.resp.Header.Get("allow") == "" {
			return true, errors.New("405 without allow")
		}
		return true, validateErrorBody(a)
	case status == http.StatusRequestHeaderFieldsTooLarge ||
		status == http.StatusRequestEntityTooLarge || status == http.StatusBadRequest ||
		status == http.StatusServiceUnavailable:
		return true, validateErrorBody(a) // before the endpoint was looked up
	case status == http.StatusInternalServerError:
		return true, validateErrorBody(a) // a lookup that failed
	}
	return true, errors.New("the document does not show this endpoint")
}

// errorSchema is the form of every error of every node.
var errorSchema = map[string]any{"type": "object", "required": []any{"error"},
	"properties": map[string]any{"error": map[string]any{
		"type": "object", "required": []any{"code", "message"}, "properties": map[string]any{
			"code": map[string]any{"type": "string"}, "message": map[string]any{"type": "string"},
			"details": map[string]any{"type": "array"},
		},
	}}}

func validateErrorBody(a *observedResponse) error {
	if a.method == http.MethodHead && len(a.body) == 0 ||
		a.mediaType() == "text/plain" && a.resp.StatusCode == http.StatusBadRequest {
		return nil // bytes that are not HTTP are answered in plain text
	}
	if a.mediaType() != "application/json" {
		return fmt.Errorf("an error as %q", a.mediaType())
	}
	return (&apiDocument{}).validateJSON(errorSchema, a.body)
}
