package consortium

import (
	"fmt"
	"strings"
	"testing"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

func TestWhatEndsWithALeaver(t *testing.T) {
	s := &state{
		members: []client.MemberInfo{{ID: "1"}, {ID: "2"}},
		list:    organisation.List{{MemberID: "1", Name: "bank"}, {MemberID: "2", Name: "bank-a"}},
	}
	reader, issuer := founding.ReaderAccess, founding.IssuerAccess
	for _, c := range []struct {
		access founding.Access
		want   string
	}{
		{founding.Access{Kind: reader, Key: "Bank_monitor", ProposerID: "1"}, "ends"},
		{founding.Access{Kind: reader, Key: "bank", ProposerID: "rotated", Proposer: "bank"}, "ends"},
		{founding.Access{Kind: issuer, Key: "https://login.bank.example", ProposerID: "1"}, "ends"},
		{founding.Access{Kind: founding.AuthorityAccess, Key: "bank", ProposerID: "2"}, "ends"},
		{founding.Access{Kind: reader, Key: "bank-a-monitor", ProposerID: "1"}, "STAYS"},
		{founding.Access{Kind: reader, Key: "banker", ProposerID: "1"}, "STAYS"},
		{founding.Access{Kind: reader, Key: "bank-monitor", ProposerID: "2"}, "STAYS"},
		{founding.Access{Kind: issuer, Key: "https://login.example/bank", ProposerID: "1"}, "STAYS"},
		{founding.Access{Kind: reader, Key: "auditor", ProposerID: "2"}, ""},
	} {
		l := s.sortLegacy([]founding.Access{c.access}, &s.list[0], false)
		fixture.Equal(t, len(l.Lines()) > 0, c.want != "", c.access.Key)
		fixture.Contains(t, strings.Join(l.Lines(), ""), c.want)
		fixture.Equal(t, len(l.steps()) == 1, c.want == "ends", c.access.Key)
	}
}

func TestALongListStillFitsTheReason(t *testing.T) {
	l := &Legacy{leaver: "bank"}
	for i := range 100 {
		l.stays = append(l.stays,
			founding.Access{Kind: founding.ReaderAccess, Key: fmt.Sprint("a\n", i)})
	}
	note := l.AddTo(action.Note{Reason: "It has left."})
	fixture.Check(t, note.Validate())
	fixture.Contains(t, note.Reason, "It has left.\nThe reader", "more, which")
}
