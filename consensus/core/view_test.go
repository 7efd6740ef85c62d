package core

import (
	"testing"

	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

func TestARequestForAnotherViewIsRefused(t *testing.T) {
	s := newHarness(t, nil)
	s.elect()
	first := fixture.Must(s.submit("m", "k", "v", Request{}))(t)
	before := s.core.nextSeqno
	_, err := s.submit("m", "k", "v", Request{View: first.View - 1})
	fixture.Equal(t, err, refusal.ErrNotPrimary)
	fixture.Equal(t, s.core.nextSeqno, before)
	next := fixture.Must(s.submit("m", "k", "v", Request{View: first.View}))(t)
	fixture.Equal(t, next.View, first.View)
}
