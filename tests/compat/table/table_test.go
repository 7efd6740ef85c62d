package table_test

import (
	"bytes"
	"net/http"
	"testing"

	"concordat/tests/compat/table"
	"concordat/tests/fixture"
)

// `go run ./tests/compat -tabulate` makes the table again.
func TestTableMatchesRecordings(t *testing.T) {
	want := encode(t, fixture.Must(table.FromRecordings(fixture.Dir(t)))(t))
	if got := encode(t, fixture.Must(table.Read())(t)); !bytes.Equal(got, want) {
		t.Error("tests/compat/table/answers.json.gz is not what the recordings give: go run ./tests/compat -tabulate")
	}
}

// encode returns the encoding of a table, as Write makes it.
func encode(t *testing.T, v *table.Table) []byte {
	t.Helper()
	first := fixture.Encode(t, v)
	var again table.Table
	fixture.Decode(t, first, &again)
	return fixture.Encode(t, again)
}

func TestResponsesDiffer(t *testing.T) {
	length := http.Header{"Content-Length": {"9"}}
	judge := func(status int, h http.Header, body string) *table.Response {
		// A wanted response comes from a file.
		var a table.Response
		fixture.Decode(t, fixture.Encode(t, table.Normalize(status, h, []byte(body))), &a)
		return &a
	}
	for name, c := range map[string]struct {
		status int
		header http.Header
		want   string
		got    string
		differ string
	}{
		"other values":       {200, length, `{"a":1,"b":["x"]}`, `{"a":2,"b":["y","z"]}`, ""},
		"other ids as names": {200, length, `{"2.7":{"n":1}}`, `{"2.9":{"n":1},"2.10":{"n":2}}`, ""},
		"an id's value": {
			200, length, `{"2.7":{"n":1}}`, `{"2.9":{"n":"1"}}`,
			"body/*/-/n is string, want number",
		},
		"a list that was empty":  {200, length, `[]`, `[1]`, ""},
		"another element":        {200, length, `[1,"x"]`, `[1,null]`, "body/- is null, want number"},
		"a member more":          {200, length, `{"a":1}`, `{"a":1,"b":2}`, "body/b is too much"},
		"a member less":          {200, length, `{"a":1,"b":2}`, `{"a":1}`, "body/b is missing"},
		"another type":           {200, length, `{"a":{"b":true}}`, `{"a":{"b":null}}`, "body/a/b is null, want bool"},
		"another code":           {200, length, `{"error":{"code":"A"}}`, `{"error":{"code":"B"}}`, `code "B", want "A"`},
		"another status":         {404, length, ``, ``, `status 200, want 404; code ""`},
		"a header less":          {200, http.Header{"Content-Length": {"9"}, "Etag": {"x"}}, ``, ``, "headers [content-length], want [content-length etag]"},
		"text is not JSON":       {200, length, `{}`, `oh`, "body is text, want map[]"},
		"nobody's answer counts": {0, nil, ``, `{"any":1}`, ""},
	} {
		fixture.Equal(t, judge(c.status, c.header, c.want).Diff(judge(200, length, c.got)),
			c.differ, name)
	}
}
