package rejoin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// Its ledger verifies, but has the addresses, the code and the authority of the day when it left.
func TestJoinPassesOverARemovedNode(t *testing.T) {
	service := pki.Authority(t, "service")
	node := pki.Host(t, "127.0.0.1", service).Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{
			"service_certificate": string(service.PEM), "status": "Retired",
		})
	})
	_, err := new(Audit).ReadNode(t.Context(), node.URL, "", "")
	fixture.Fails(t, err, "members have removed it")
	fixture.Equal(t, errors.As(err, new(*founding.Waiting)), true, "the next address is tried")
}

// The node first serves half of its ledger, and the rest to a second run.
func TestAnInterruptedAuditGoesOnInTheNextRun(t *testing.T) {
	backup, dir := fixture.StoredBackup(t), filepath.Join(t.TempDir(), "follower")
	files := &follow.Folder{Dirs: []string{filepath.Join(backup, "ledger")}}
	commit := fixture.Must(files.Claim(t.Context()))(t).Commit
	var from, to atomic.Uint64 // the entries that the node serves
	service := pki.Service(t, keys.ValidForDays(time.Now(), 1))
	node := pki.Host(t, "node", service).Serve(t, func(w http.ResponseWriter, q *http.Request) {
		switch since, err := strconv.ParseUint(q.FormValue("since"), 10, 64); {
		case err != nil:
			fmt.Fprintf(w, `{"service_certificate":%q,"service_status":"Open","transaction_id":%q}`,
				service.PEM, commit.String())
		case since < from.Load() || since > to.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			entry, _, _ := ledger.Cut(fixture.Must(files.Entries(q.Context(), since, 0))(t))
			_, _ = w.Write(entry)
		}
	})
	run := func() *Audit {
		x := &Audit{followerDir: dir, anchor: fixture.File(t, backup, "service_cert.pem")}
		hasAdvanced, _ := x.ReadNode(t.Context(), node.URL, "", "") // the head tells how far it came
		fixture.Equal(t, hasAdvanced, true)
		return x
	}
	to.Store(commit.Seqno / 2)
	first := run()
	fixture.Equal(t, first.IsOver, false)
	from.Store(first.Head.ID.Seqno)
	to.Store(commit.Seqno)
	second := run()
	fixture.Equal(t, second.Head.ID, commit)
	fixture.Equal(t, second.IsOver, true)
}

func TestOnlyTheLastDiscrepancyIsAccepted(t *testing.T) {
	last := ledger.TxID{View: 2, Seqno: 9}
	x := &Audit{progress: follow.Progress{Discrepancies: 2, LastDiscrepancy: last}}
	for _, accepted := range []string{"", "2.8"} {
		fixture.DeepEqual(t, x.Check(t.Context(), "", accepted), error(&DiscrepancyError{last}))
	}
	fixture.Check(t, x.Check(t.Context(), "", "2.9"))
}
