package health

import (
	"crypto/rand"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAnOverlapTellsItsDateAndWhoIsCutOff(t *testing.T) {
	until := time.Date(2031, 1, 31, 12, 0, 0, 0, time.UTC)
	newAuthority := func() string {
		valid := keys.ValidForDays(until, 9)
		return string(fixture.Must(keys.AuthorityCert(rand.Reader, pki.Key(t), valid))(t))
	}
	former, next := newAuthority(), newAuthority()
	for own, want := range map[string]Severity{former: Notice, former + next: None, next: None} {
		var s Summary
		f := &Facts{Network: &nodeapi.Network{Announced: &nodeapi.AnnouncedAuthority{Cert: next,
			Until: until}}}
		f.ServiceCert = []byte(own)
		s.noteOverlap(f)
		fixture.Contains(t, s.Certificates, "2031-01-31T12:00:00Z", "are cut off")
		fixture.Equal(t, s.Severity, want)
	}
}
