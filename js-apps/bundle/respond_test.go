package bundle

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestRespondAfter(t *testing.T) {
	for _, c := range []struct {
		after, format, mode string
		want                Respond
		message             string
	}{
		{"", "", "readwrite", Respond{}, ""},
		{`"commit"`, "", "readonly", Respond{Commit: true}, ""},
		{`"commit+receipt"`, "", "readwrite", Respond{Commit: true, Receipt: true}, ""},
		{`"commit+receipt"`, `"json"`, "", Respond{Commit: true, Receipt: true}, ""},
		{`"commit+receipt"`, `"cose"`, "readwrite", Respond{Commit: true, Receipt: true, COSE: true}, ""},
		{`"commit+receipt"`, "", "readonly", Respond{}, "respond_after commit+receipt is for endpoints of mode readwrite"},
		{`"commit+receipt"`, "", "historical", Respond{}, "respond_after commit+receipt is for endpoints of mode readwrite"},
		{`"committed"`, "", "readwrite", Respond{}, "respond_after must be one of commit, commit+receipt"},
		{`null`, "", "readwrite", Respond{}, "respond_after must be"},
		{`true`, "", "readwrite", Respond{}, "respond_after must be"},
		{`"commit+receipt"`, `"pem"`, "readwrite", Respond{}, "receipt_format must be one of json, cose"},
		{`"commit+receipt"`, `1`, "readwrite", Respond{}, "receipt_format must be"},
		{`"commit"`, `"cose"`, "readwrite", Respond{}, "receipt_format is for endpoints whose respond_after is commit+receipt"},
		{``, `"cose"`, "readwrite", Respond{}, "receipt_format is for endpoints"},
	} {
		got, err := RespondAfter([]byte(c.after), []byte(c.format), c.mode)
		if c.message == "" && (err != nil || got != c.want) ||
			c.message != "" && !fixture.Says(err, c.message) {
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
