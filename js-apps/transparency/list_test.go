package transparency

import (
	"testing"

	"concordat/ledger"
	"concordat/node/app"
	"concordat/tests/fixture"
)

// The ledger has 100 transactions, and the one wanted entry is at 60.
func TestALaggingIndexGivesNoEmptyPage(t *testing.T) {
	for _, c := range []struct {
		indexed ledger.Seqno
		found   int
		behind  bool
	}{{0, 0, true}, {50, 0, true}, {70, 1, false}, {100, 1, false}} {
		seqnos, rest, behind, err := listing{first: 1, last: 100}.collectPage(
			func(s app.Span) (found []ledger.Seqno, through ledger.Seqno, err error) {
				if s.First <= 60 && c.indexed >= 60 {
					found = append(found, 60)
				}
				return found, c.indexed, nil
			})
		fixture.Check(t, err)
		fixture.Equal(t, len(seqnos), c.found, c)
		fixture.Equal(t, behind, c.behind, c)
		fixture.Equal(t, rest.first, c.indexed+1, c)
	}
}
