package frontend

import (
	"errors"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// Compares every recorded accept header on an endpoint that answers JSON.
func TestRecordedAccept(t *testing.T) {
	var records []struct {
		ID             string
		RequestHeaders map[string]any `json:"request_headers"`
		Status         int
		Body           struct{ UTF8 string } `json:"response_body"`
		Path           string
	}
	fixture.JSON(t, &records, "http-transcripts/02-node.json")
	n := 0
	for _, r := range records {
		accept, ok := r.RequestHeaders["accept"].(string)
		if !ok || r.Path != "/node/version" {
			continue
		}
		n++
		err := checkAccept(accept)
		var e *Error
		switch {
		case err == nil:
			fixture.Equal(t, r.Status, 200, accept, "is accepted")
		case !errors.As(err, &e) || e.Status != r.Status || string(e.Body()) != r.Body.UTF8:
			t.Errorf("%q: %v %s\nwant %d %s", accept, err, e.Body(), r.Status, r.Body.UTF8)
		}
	}
	if n < 6 {
		t.Errorf("only %d recorded headers", n)
	}
}

func TestAccept(t *testing.T) {
	for accept, want := range map[string]int{
		"*/*": 200, "application/*": 200, "application/json": 200,
		"text/html,application/json": 200, "a/b;q=0.1, */*;q=0.01": 200,
		"application/json;q=1": 200, "": 406, "text/*": 406, "application/json; charset=utf-8": 406,
		"APPLICATION/JSON": 406,
		"text/html;q=0.9,image/jpeg;video/mpeg;q=0.8,*/*;q=0.1": 200, "image/jpeg;video/mpeg": 406,
		"foo": 400, ",": 400, "application/json,": 400, "/json": 400, "application/": 400,
		"a/b/c": 400, "application/json;q=": 400,
	} {
		err := checkAccept(accept)
		got := 200
		if e, ok := errors.AsType[*Error](err); ok {
			got = e.Status
		}
		fixture.Equal(t, got, want, accept)
	}
}

func TestDecode(t *testing.T) {
	w := newWorld(t, nil)
	for _, tt := range []struct{ method, body, want string }{
		{"POST", `{"N":5}`, `200 {"N":5}`},
		{"POST", ``, `200 {"N":0}`},
		{"POST", "\xef\xbb\xbf{\"N\":5}", `200 {"N":5}`},
		{"POST", "\xff\xfe{\x00\"\x00N\x00\"\x00:\x005\x00}\x00", `200 {"N":5}`},
		{"POST", "{\"N\":5,\"name\":\"J\xfcrgen\"}",
			`400 {"error":{"code":"InvalidInput","message":"The body cannot be read: line 1 has a byte that is not UTF-8: ` +
				`save it as UTF-8, and not in an encoding such as Latin-1 or Windows-1252."}}`},
		{"GET", `{bad`, `200 {"N":0}`},
		{"POST", "{\n\"N\": x}",
			`400 {"error":{"code":"InvalidInput","message":"[json.exception.parse_error.101] parse error at line 2, column 6: syntax error - ` +
				`invalid character 'x' looking for beginning of value"}}`},
		{"POST", `{"N":"x"}`, `400 {"error":{"code":"InvalidInput","message":"[json.exception.type_error.302] At #/N: type must be uint64, but is string"}}`},
	} {
		fixture.Equal(t, w.send(tt.method, "/node/decode", tt.body), tt.want,
			tt.method, tt.body)
	}
}

// Any header gets one of the three answers.
func FuzzAccept(f *testing.F) {
	for _, s := range []string{"", "*/*", "a/b;q=1, c/d", ",,", ";q="} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, accept string) {
		err := checkAccept(accept)
		var e *Error
		if err != nil && (!errors.As(err, &e) || e.Status != 400 && e.Status != 406) {
			t.Fatalf("%q: %v", accept, err)
		}
		if err == nil && !strings.Contains(accept, "*") && !strings.Contains(accept, "json") {
			t.Fatalf("%q was accepted", accept)
		}
	})
}
