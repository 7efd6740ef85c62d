//go:build integration

package recovery

import (
	"bytes"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Checks a service in recovery with the checklist of governance, number by number. Each check
// begins where the one before ended. Checks that need several nodes or another disaster are in the
// drills; tests/e2e/conformance lists them.
func TestTheChecklist(t *testing.T) {
	s := newConsortium(t, 2, "", "")
	first := killedService(s, 9)
	all := readEntries(t, first)
	last := all[len(all)-1].ID() // of a signature transaction
	files := first.Files()
	files.Snapshots = snapshotsOfAnother(t)
	old := string(s.Cert)
	n := s.Recover(files)
	dealt := fixture.Must(s.Members[0].Share(n))(t)
	for _, c := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"83_a_snapshot_of_another_service", func(t *testing.T) {
			if !strings.Contains(n.Log(), "a snapshot cannot be used and is skipped") {
				t.Error("the node did not mind")
			}
		}},
		{"84_the_public_part", func(t *testing.T) { checkPublicState(t, n, last) }},
		{"85_ready_for_governance_only", func(t *testing.T) {
			if gov, app := httpStatus(t, n, "/node/ready/gov"),
				httpStatus(t, n, "/node/ready/app"); gov != 204 || app != 503 {
				t.Errorf("/node/ready: gov %d, app %d", gov, app)
			}
		}},
		{"86_the_identity_of_before", func(t *testing.T) {
			var v struct {
				PEM string `json:"previous_service_identity"`
			}
			if err := n.Get("/node/service/previous_identity", &v); err != nil || v.PEM != old {
				t.Errorf("%v\n%s\nwant\n%s", err, v.PEM, old)
			}
		}},
		{"87_a_share_too_early", func(t *testing.T) {
			_, err := s.Members[0].Submit(n, make([]byte, 44))
			expectRefused(t, err, 403, "ServiceNotWaitingForRecoveryShares", "")
		}},
		{"88_members_name_the_service_of_before", func(t *testing.T) {
			opening := func(previous ...string) error {
				args := map[string]any{"next_service_identity": string(s.Cert)}
				for _, p := range previous {
					args["previous_service_identity"] = p
				}
				return s.TryPass(n, drill.Action{Name: "transition_service_to_open", Args: args})
			}
			expectRefused(t, opening(), 500, "InternalError", "previous")
			expectRefused(t, opening(string(s.Cert)), 500,
				"InternalError", "Previous service identity does not match")
		}},
		{"89_and_91_shares_are_counted", func(t *testing.T) { countShares(t, s, n) }},
		{"93_open_again", func(t *testing.T) { checkReopened(t, s, n, dealt) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			defer func(outer testing.TB) { s.TB = outer }(s.TB)
			s.TB = t // the harness reports to this check
			c.run(t)
		})
		if t.Failed() {
			t.FailNow() // the next one would begin in another state
		}
	}
	auditLedgers(s, t, n)
}

// snapshotsOfAnother returns a folder with a snapshot that another service made when it opened.
func snapshotsOfAnother(t *testing.T) string {
	t.Helper()
	s := newConsortium(t, 1, "")
	n := openService(s, 1)
	dir := n.Files().Snapshots
	service.Wait(t, "the opening makes a snapshot", func() bool {
		found, _ := filepath.Glob(filepath.Join(dir, "*.committed"))
		return len(found) > 0
	})
	s.KillAll()
	return dir
}

// readEntries reads the ledger of a node that does not run.
func readEntries(t *testing.T, n *drill.Node) []*ledger.Entry {
	t.Helper()
	return service.Ledger(t, n.Files().Ledger)
}

func httpStatus(t *testing.T, n *drill.Node, path string) int {
	t.Helper()
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	return fixture.Must(c.Do(t.Context(), http.MethodGet, path, nil, nil))(t).Status
}

// expectRefused checks that the response of a service is an error with a text in it.
func expectRefused(t *testing.T, err error, status int, code, text string) {
	t.Helper()
	var e *client.ServiceError
	if !errors.As(err, &e) || e.Status != status || e.Code != code ||
		!strings.Contains(e.Error(), text) {
		t.Errorf("%v, want %d %s %q", err, status, code, text)
	}
}

func checkPublicState(t *testing.T, n *drill.Node, last ledger.TxID) {
	if service, count := n.Status(); service != "Recovering" || count != 1 ||
		n.State() != "PartOfPublicNetwork" {
		t.Errorf("the service is %s after %d recoveries, the node %s", service, count, n.State())
	}
	var v struct {
		Views []string `json:"view_history"`
	}
	fixture.Check(t, n.Get("/node/commit?view_history=true", &v))
	want := ledger.TxID{View: last.View + 2, Seqno: last.Seqno + 1}
	if len(v.Views) == 0 || v.Views[len(v.Views)-1] != want.String() {
		t.Errorf("views begin at %v; the ledger ended at %s, so that the recovery should be %s",
			v.Views, last, want)
	}
}

// countShares submits a wrong share. The right one before it is then forgotten too.
func countShares(t *testing.T, s *drill.Service, n *drill.Node) {
	s.VoteToOpen(n)
	const one = "1/2 recovery shares successfully submitted"
	if sub := s.SubmitOwn(s.Members[0], n); sub.Message != one {
		t.Errorf("%+v", sub)
	}
	wrong := make([]byte, 44)
	wrong[0] = 2
	_, err := s.Members[1].Submit(n, wrong)
	expectRefused(t, err, 500, "InternalError", "Failed to initiate private recovery")
	if sub := s.SubmitOwn(s.Members[0], n); sub.Message != one {
		t.Errorf("after a wrong share: %+v", sub)
	}
	if sub := s.SubmitOwn(s.Members[1],
		n); sub.Message != "2/2 recovery shares successfully submitted\nEnd of recovery procedure initiated" {
		t.Errorf("%+v", sub)
	}
	s.WaitOpen()
}

// checkReopened checks the result of a finished recovery. The node is stopped.
func checkReopened(t *testing.T, s *drill.Service, n *drill.Node, dealt []byte) {
	s.CheckLatestValues(n)
	s.VerifyWrites(n, s.Written(), "") // through the identity of the service before
	if fresh, err := s.Members[0].Share(n); err != nil || bytes.Equal(fresh, dealt) {
		t.Errorf("the shares are those of before, %v", err)
	}
	n.Stop()
	how := ""
	for _, e := range readEntries(t, n) {
		if m, ok := e.Public.Writes.Map(tables.LastRecoveryTypeTable); ok {
			how = string(m.Writes[0].Value)
		}
	}
	fixture.Equal(t, how, `"RECOVERY_SHARES"`, "the ledger says that the service was recovered by")
}
