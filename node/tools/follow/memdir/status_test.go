package memdir

import (
	"testing"

	"concordat/tests/fixture"
)

// A changed name of a known flaw would raise the alert that evidence got weaker.
func TestAStatusWithBytesThatAreNoTextIsRefused(t *testing.T) {
	m := In(t.TempDir())
	text := []byte(`{"verified":"2.10"}`)
	fixture.Check(t, m.Replace(StatusFile, text))
	fixture.Equal(t, fixture.Must(m.Status())(t).Verified, "2.10")
	text[len(text)-3] ^= 0xff
	fixture.Check(t, m.Replace(StatusFile, text))
	_, err := m.Status()
	fixture.Fails(t, err, "status.json is damaged")
}
