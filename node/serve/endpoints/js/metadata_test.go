package js

import (
	"testing"

	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func TestFormOfTheQuery(t *testing.T) {
	const sent, decoded = "a=b%26c", "a=b&c"
	for _, c := range []struct {
		row          string
		rawByDefault bool
		want         string
	}{
		{`{}`, false, decoded}, {`{"decode_query":false}`, false, sent},
		{`{}`, true, sent}, {`{"decode_query":true}`, true, decoded},
		{`{"decode_query":"no"}`, false, decoded},
	} {
		m := fixture.Must(parseMetadata([]byte(c.row)))(t)
		m.chooseQueryForm(c.rawByDefault)
		fixture.Equal(t, m.handlerQuery(&frontend.Query{Raw: sent, Text: decoded}), c.want, c.row,
			c.rawByDefault)
	}
}

func TestForwardingFollowsRedirection(t *testing.T) {
	for row, want := range map[string]string{
		`{}`: "always", `{"redirection_strategy":"to_primary"}`: "always",
		`{"redirection_strategy":"none"}`: "never", `{"redirection_strategy":"to_backup"}`: "never",
		`{"redirection_strategy":"none","forwarding_required":"sometimes"}`: "sometimes",
	} {
		fixture.Equal(t, fixture.Must(parseMetadata([]byte(row)))(t).Forwarding, want, row)
	}
}
