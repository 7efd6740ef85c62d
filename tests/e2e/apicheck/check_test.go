package apicheck

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const nodeDocument = `{"paths":{
 "/node/one":{"get":{"responses":{
   "200":{"description":"","content":{"application/json":{"schema":{"type":"object","required":["n"],"properties":{
     "n":{"type":"integer","minimum":1},"id":{"type":"string","pattern":"^[a-f]+$"},"who":{"nullable":true,"type":"string"},"kind":{"enum":["x","y"]},
     "either":{"anyOf":[{"type":"object","properties":{"a":{"type":"integer"}}},{"type":"string"}]},
     "list":{"type":"array","items":{"type":"boolean"}},"map":{"type":"object","additionalProperties":{"type":"integer"}}}}}}},
   "202":{"description":"","content":{"text/plain":{}}},
   "default":{"$ref":"#/components/responses/default"}}}},
 "/node/silent":{"get":{"responses":{"200":{"description":""},"default":{"$ref":"#/components/responses/default"}}}},
 "/node/nodes/{id}":{"get":{"responses":{"204":{"description":""}}}}},
"components":{"responses":{"default":{"content":{"application/json":{"schema":{"$ref":"#/components/schemas/E"}}}}},
 "schemas":{"E":{"type":"object","properties":{"error":{"type":"object","required":["code"],"properties":{"code":{"type":"string"}}}}}}}}`

// responseCase is one response of the service under test, with the expected fault.
type responseCase struct {
	method, path string
	status       int
	media, body  string
	want         string // "" if there is none
}

func TestResponsesAreValidatedAgainstTheDocument(t *testing.T) {
	const j = "application/json"
	for _, tt := range []responseCase{
		{"GET", "/node/one", 200, j, `{"n":1}`, ""},
		{"GET", "/node/one", 200, j + "; charset=utf-8", `{"n":1,"id":"abc","who":null,"kind":"x","list":[true],"map":{"a":1}}`, ""},
		{"GET", "/node/one", 200, j, `{}`, "lacks n"},
		{"GET", "/node/one", 200, j, `{"n":0}`, "body.n: 0 is less than 1"},
		{"GET", "/node/one", 200, j, `{"n":1.5}`, "body.n: is number, the document says integer"},
		{"GET", "/node/one", 200, j, `{"n":1,"id":"xyz"}`, "does not match"},
		{"GET", "/node/one", 200, j, `{"n":1,"kind":"z"}`, "is none of"},
		{"GET", "/node/one", 200, j, `{"n":1,"list":[1]}`, "body.list[]: is number"},
		{"GET", "/node/one", 200, j, `{"n":1,"map":{"a":"b"}}`, "body.map.a: is string"},
		{"GET", "/node/one", 200, j, `{"n":1,"id":null}`, "body.id: is null"},
		{"GET", "/node/one", 200, j, `{"n":1,"more":1}`, "does not name its member more"},
		{"GET", "/node/one", 200, j, `[]`, "is array"},
		{"GET", "/node/one", 200, j, `{`, "not the JSON"},
		{"GET", "/node/one", 200, j, ``, "promises a body"},
		{"GET", "/node/one", 200, "text/plain", `x`, `media type "text/plain" is none of`},
		{"GET", "/node/one", 201, j, `{"n":1}`, "does not list this status"},
		{"GET", "/node/one", 202, "text/plain", `later`, ""},
		{"GET", "/node/one", 200, "", `{"n":1}`, ""},
		{"GET", "/node/one", 200, "", `{"n":0}`, "is less than"},
		{"GET", "/node/one", 200, j, `{"n":1,"either":{"a":1}}`, ""},
		{"GET", "/node/one", 200, j, `{"n":1,"either":{"b":1}}`, "fits none of 2 schemas"},
		{"GET", "/node/one", 504, "text/plain", `x`, ""},
		{"GET", "/node/one", 404, j, `{"error":{"code":"X"}}`, ""},
		{"GET", "/node/one", 404, j, `{"error":{}}`, "body.error: lacks code"},
		{"GET", "/node/one", 503, "", ``, ""},
		{"GET", "/node/silent", 200, j, `{}`, "says nothing of its body"},
		{"GET", "/node/silent", 200, "", ``, ""},
		{"GET", "/node/nodes/abc", 204, "", ``, ""},
		{"GET", "/node/nodes/abc", 400, j, `{"error":{"code":"X","message":"m"}}`, "does not list this status"},
		{"GET", "/node/unknown", 200, j, `{}`, "does not show this endpoint"},
		{"GET", "/node/unknown", 404, j, `{"error":{"code":"X","message":"m"}}`, ""},
		{"GET", "/node/unknown", 404, "text/plain", `no`, "an error as"},
		{"POST", "/node/one", 405, j, `{"error":{"code":"X","message":"m"}}`, "405 without allow"},
		{"GET", "/node/one", 307, "", ``, "a redirection without location"},
		{"POST", "/node/join", 400, j, `{"error":{"code":"X","message":"m"}}`, ""},
		{"POST", "/node/join", 400, j, `{"error":{"message":"m"}}`, "lacks code"},
	} {
		if got := findProblems(t, tt); (tt.want == "") != (got == "") ||
			!strings.Contains(got, tt.want) {
			t.Errorf("%s %s %d %s %q: %q, want %q", tt.method, tt.path, tt.status, tt.media,
				tt.body, got, tt.want)
		}
	}
}

func findProblems(t *testing.T, s responseCase) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/api" {
			fmt.Fprint(w, nodeDocument)
			return
		}
		w.Header()["Content-Type"] = nil
		if s.media != "" {
			w.Header().Set("content-type", s.media)
		}
		w.WriteHeader(s.status)
		io.WriteString(w, s.body)
	}))
	defer server.Close()
	c := New(server.Client(), server.URL)
	client := &http.Client{Transport: c.Transport(http.DefaultTransport),
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		}}
	req := fixture.Must(http.NewRequest(s.method, server.URL+s.path, nil))(t)
	resp := fixture.Must(client.Do(req))(t)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || string(body) != s.body {
		t.Errorf("the body that arrives is %q, %v; want %q", body, err, s.body)
	}
	return strings.Join(c.Problems(), "\n")
}

// The request names the version. Without a known version the newest document counts.
func TestGovernanceHasADocumentForEachVersion(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		version := r.URL.Query().Get("api-version")
		switch {
		case r.URL.Path != "/gov/api":
			w.WriteHeader(http.StatusNoContent)
		case version == "":
			fmt.Fprint(w, `{"paths":{"/gov/commit":{"get":{"responses":{"204":{}}}}}}`)
		case version == "2024-07-01", version == "old":
			fmt.Fprintf(w,
				`{"paths":{"/gov/both":{"get":{"responses":{"204":{}}}},"/gov/only-%s":{"get":{"responses":{"204":{}}}}}}`, version)
		default:
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer server.Close()
	for target, wrong := range map[string]bool{
		"/gov/commit": false, "/gov/commit?api-version=old": false,
		"/gov/both?api-version=old": false, "/gov/only-old?api-version=old": false,
		"/gov/only-2024-07-01?api-version=old": true, "/gov/only-2024-07-01": false,
		"/gov/only-2024-07-01?api-version=no": false, "/gov/only-old": true,
	} {
		c := New(server.Client(), server.URL)
		watched := &http.Client{Transport: c.Transport(http.DefaultTransport)}
		resp := fixture.Must(watched.Get(server.URL + target))(t)
		resp.Body.Close()
		if got := c.Problems(); (len(got) > 0) != wrong {
			t.Errorf("%s: %v", target, got)
		}
	}
}
