//go:build integration

package logging

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// Tests what only the application in Go can do, as clients of CCF's C++ sample use it.
func TestNativeOnlyFeatures(t *testing.T) {
	s := startService(t, inGo, 1)
	t.Run("an answer names its transaction", func(t *testing.T) {
		a := s.sendAndPoll(post("/app/log/private/anonymous/v2?fail=false",
			`{"id":100,"msg":"hello"}`).by(""))
		if want := fmt.Sprintf(`{"success":true,"tx_id":%q}`, a.tx()); a.tx() == "" ||
			string(a.body) != want {
			t.Errorf("%s, want %s", a.body, want)
		}
		a = s.sendAndPoll(post("/app/log/private/anonymous/v2?fail=true",
			`{"id":101,"msg":"world"}`).by(""))
		const want = `{"error":{"code":"InternalError","message":"Failed to execute local commit handler func: didn't set user_data!"}}`
		if a.status != http.StatusInternalServerError || a.tx() == "" || string(a.body) != want {
			t.Errorf("%d %s %s", a.status, a.tx(), a.body)
		}
		s.expectText(get("/app/log/private?id=101"), http.StatusOK, "Anonymous: world")
	})
	t.Run("an index comes and goes", func(t *testing.T) {
		const listed = `"name":"CommittedRecords records"`
		strategies, committed := get("/node/index/strategies"),
			get("/app/log/private/committed?id=7")
		s.expectText(committed, http.StatusBadRequest, "install_committed_index")
		s.expectText(post("/app/log/private/install_committed_index", "").by(""), http.StatusOK, "")
		s.expectText(strategies, http.StatusOK, listed)
		wait := headers{"content-type": "application/json", "x-concordat-wait": "committed"}
		s.waitIndexed(committed, s.sendAndPoll(post("/app/log/private",
			`{"id":7,"msg":"first"}`).with(wait)).tx(), http.StatusOK, `{"msg":"first"}`)
		s.waitIndexed(committed, s.sendAndPoll(post("/app/log/private",
			`{"id":7,"msg":"second"}`).with(wait)).tx(), http.StatusOK, `{"msg":"second"}`)
		s.waitIndexed(committed, s.sendAndPoll(del("/app/log/private?id=7").with(wait)).tx(),
			http.StatusBadRequest, "No such record: 7.")
		s.expectText(get("/app/log/private?id=7"), http.StatusNotFound,
			`{"error":{"code":"ResourceNotFound","message":"No such record: 7."}}`)
		s.expectText(post("/app/log/private/uninstall_committed_index", "").by(""), http.StatusOK,
			"")
		if a := s.sendAndPoll(strategies); strings.Contains(string(a.body), listed) {
			t.Errorf("still there: %s", a.body)
		}
	})
	t.Run("the first transaction claims the constitution", func(t *testing.T) {
		constitution := s.sendAndPoll(get("/gov/service/constitution?api-version=2024-07-01"))
		var receipt struct {
			Leaf struct {
				Claims string `json:"claims_digest"`
			} `json:"leaf_components"`
		}
		a := s.sendAndPoll(get("/node/receipt?transaction_id=2.1").polled())
		fixture.Decode(t, a.body, &receipt)
		if want := fmt.Sprintf("%x",
			sha256.Sum256(constitution.body)); len(constitution.body) < 1000 ||
			receipt.Leaf.Claims != want {
			t.Errorf("%s, want %s", a.body, want)
		}
	})
}

// expectText checks for a text in a response.
func (s *testService) expectText(r request, status int, text string) {
	s.Helper()
	if a := s.sendAndPoll(r); a.status != status || !strings.Contains(string(a.body), text) {
		s.Errorf("%s %s: %d %s, want %d %s", r.method, r.path, a.status, a.body, status, text)
	}
}

// waitIndexed repeats a request to an index until it knows a transaction, and then checks for a
// text in its response. A right response before that is enough.
func (s *testService) waitIndexed(r request, tx string, status int, text string) {
	s.Helper()
	for {
		a := s.sendAndPoll(r)
		var body struct {
			Error struct {
				Current string `json:"current_txid"`
			}
		}
		fixture.Decode(s, a.body, &body)
		if a.status == http.StatusBadRequest && seqno(s, body.Error.Current) < seqno(s, tx) {
			continue
		}
		if a.status != status || !strings.Contains(string(a.body), text) {
			s.Errorf("%s at %s: %d %s, want %d %s", r.path, tx, a.status, a.body, status, text)
		}
		return
	}
}

func seqno(t testing.TB, tx string) (seqno uint64) {
	t.Helper()
	var view uint64
	fixture.Must(fmt.Sscanf(tx, "%d.%d", &view, &seqno))(t, tx, "is no transaction")
	return seqno
}
