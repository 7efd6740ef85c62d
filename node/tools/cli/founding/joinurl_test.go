package founding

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
	err := new(lateJoin).auditNode(t.Context(), node.URL)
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
	run := func() *lateJoin {
		j := &lateJoin{audit: &audit{
			followerDir: dir, anchor: fixture.File(t, filepath.Join(backup, "service_cert.pem")),
		}}
		_ = j.auditNode(t.Context(), node.URL) // the head tells how far it came
		return j
	}
	to.Store(commit.Seqno / 2)
	first := run()
	fixture.Equal(t, first.isAuditOver, false)
	fixture.Equal(t, first.deadline.IsZero(), false, "progress moves the deadline")
	from.Store(first.head.ID.Seqno)
	to.Store(commit.Seqno)
	second := run()
	fixture.Equal(t, second.head.ID, commit)
	fixture.Equal(t, second.isAuditOver, true)
}
