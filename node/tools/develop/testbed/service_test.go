package testbed

import (
	"fmt"
	"os"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

// Index and history read on their own goroutines, and no test may see them lag.
func TestHistoryHasEveryEarlierWrite(t *testing.T) {
	auction := fixture.Must(bundle.Read(os.DirFS("../testrun/testdata/auction")))(t)
	s := fixture.Must(Start(t.Context(), Config{Bundle: auction, Log: discardLog}))(t)
	defer func() { fixture.Check(t, s.Close()) }()
	alice := fixture.Must(s.User("alice", nil))(t)
	for n, want := range []string{"[1]", "[1,2]", "[1,2,3]"} {
		bid := fmt.Appendf(nil, `{"amount": %d}`, n+1)
		fixture.Must(s.Call(alice, Request{Method: "POST", Target: "/app/bids", Body: bid}))(t)
		got := fixture.Must(s.Call(alice, Request{Method: "GET", Target: "/app/bids"}))(t)
		fixture.Equal(t, string(got.Body), want)
	}
}
