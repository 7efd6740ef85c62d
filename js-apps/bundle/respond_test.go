package bundle

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestRespondAfter(t *testing.T) {
	for _, c := range []struct {
		after, format, mode string
		want                ResponseWait
		message             string
	}{
		{"", "", "readwrite", ResponseWait{}, ""},
		{`"commit"`, "", "readonly", ResponseWait{Commit: true}, ""},
		{`"commit+receipt"`, "", "readwrite", ResponseWait{Commit: true, Receipt: true}, ""},
		{`"commit+receipt"`, `"json"`, "", ResponseWait{Commit: true, Receipt: true}, ""},
		{`"commit+receipt"`, `"cose"`, "readwrite", ResponseWait{Commit: true, Receipt: true, COSE: true}, ""},
		{`"commit+receipt"`, "", "readonly", ResponseWait{}, "respond_after commit+receipt is for endpoints of mode readwrite"},
		{`"commit+receipt"`, "", "historical", ResponseWait{}, "respond_after commit+receipt is for endpoints of mode readwrite"},
		{`"committed"`, "", "readwrite", ResponseWait{}, "respond_after must be one of commit, commit+receipt"},
		{`null`, "", "readwrite", ResponseWait{}, "respond_after must be"},
		{`true`, "", "readwrite", ResponseWait{}, "respond_after must be"},
		{`"commit+receipt"`, `"pem"`, "readwrite", ResponseWait{}, "receipt_format must be one of json, cose"},
		{`"commit+receipt"`, `1`, "readwrite", ResponseWait{}, "receipt_format must be"},
		{`"commit"`, `"cose"`, "readwrite", ResponseWait{}, "receipt_format is for endpoints whose respond_after is commit+receipt"},
		{``, `"cose"`, "readwrite", ResponseWait{}, "receipt_format is for endpoints"},
	} {
		got, err := ParseRespondAfter([]byte(c.after), []byte(c.format), c.mode)
		if c.message == "" && (err != nil || got != c.want) ||
			c.message != "" && !fixture.ErrorContains(err, c.message) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
}

// The error for a folder names the field and the endpoint.
func TestRespondAfterIsChecked(t *testing.T) {
	bad := strings.Replace(goodEndpoint, `"mode"`, `"respond_after":"soon","mode"`, 1)
	fixture.Fails(t, fixture.Err(Read(app(endpoints("/a", "get", bad)))),
		`endpoint GET "/a": respond_after must be one of`)
	good := strings.Replace(goodEndpoint, `"mode"`, `"respond_after":"commit","mode"`, 1)
	if _, err := Read(app(endpoints("/a", "get", good))); err != nil {
		t.Error(err)
	}
}
