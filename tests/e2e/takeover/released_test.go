//go:build integration

package takeover

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ccf7"
	"concordat/tests/service"
)

// releasedService is a service in the newest form of CCF 7. It was recovered once, and changed to
// signatures by the service alone, back, and again. Each write has its seqno as its value.
type releasedService struct {
	*ccf7.Service
	writes []ledger.TxID
	certs  [][]byte // of the service at each write
}

func newReleasedService(t *testing.T) *releasedService {
	r := &releasedService{Service: ccf7.New(t, constitution.Default(), ccf7.Form{
		SecondIdentity: true,
	})}
	for i := range 4 {
		if r.COSEOnly = i%2 == 1; i == 2 {
			r.Recover()
		}
		r.writes = append(r.writes, r.Put("records", "key", fmt.Sprint(r.Last.Seqno+1)))
		r.certs = append(r.certs, r.Cert)
		r.Sign()
	}
	r.Snapshot()
	r.Stop()
	return r
}

// reopen recovers the service here, and installs an application.
func (r *releasedService) reopen(t *testing.T,
	files drill.NodeFiles) (*drill.Service, *drill.Node) {
	s := drill.Adopt(t, service.Binary(t), t.TempDir(), drill.RecordedMembers(t, r.Dir), r.Cert)
	s.Adjust = func(config map[string]any) {
		sandbox.ServeFiles(0, config)
		section, _ := config["snapshots"].(map[string]any)
		if section == nil {
			section = map[string]any{}
		}
		section["receipt_format"], config["snapshots"] = "cose", section
	}
	n := s.Recover(files)
	if files.Snapshots == "" {
		r.checkProposal(t, n) // before the next vote, which makes the service forget it
	}
	s.ReopenWithAnyShares(n)
	s.Pass(n, drill.App())
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	got, _, err := n.ReadLatest(c, "records", "key")
	fixture.Check(t, err)
	fixture.Equal(t, string(got), fmt.Sprint(r.writes[len(r.writes)-1].Seqno))
	return s, n
}

func mustOutput(t *testing.T, args ...string) string {
	t.Helper()
	code, out := service.Run(t, args...)
	if code != 0 {
		t.Fatalf("%s: exit code %d\n%s", args, code, out)
	}
	return out
}

func TestReleasedCCF7IsVerifiedTakenOverBackedUpAndFollowed(t *testing.T) {
	t.Parallel()
	r := newReleasedService(t)
	cert := fixture.Save(t, "cert.pem", r.Cert)
	mustOutput(t, "ledger", "verify", r.Ledger(), "--service-cert", cert,
		"--snapshot", fixture.Find(t, r.Snapshots(), "*")[0])
	mustOutput(t, "recover", "plan", r.Dir, "--service-cert", cert)

	s, n := r.reopen(t, drill.NodeFiles{Ledger: r.Ledger()})
	r.checkPast(t, n)
	s.WriteValues(n, 2)
	last := s.Written()[len(s.Written())-1].ID
	feed := filepath.Join(t.TempDir(), "feed")
	mustOutput(t, "follow", fixture.Must(n.URL())(t), "--service-cert", s.CertFile(), "--once",
		"--into", t.TempDir(), "--feed", feed, "--allow", "virtual")
	fixture.Contains(t, fixture.File(t, feed), `"`+r.writes[1].String()+`"`, `"`+last.String()+`"`)

	files := n.Files()
	var made []string
	fixture.Eventually(t, "a snapshot", func() bool {
		made, _ = filepath.Glob(filepath.Join(files.Snapshots, "*.committed"))
		return len(made) > 0
	})
	n.Stop()
	own := fixture.Must(snapshot.Parse(fixture.File(t, made[0])))(t)
	fixture.Equal(t, own.Proof[0], 0xd2, "a COSE receipt")
	for _, m := range own.Maps {
		if m.Name == tables.SigningIdentitiesTable && len(m.Items) > 0 ||
			m.Name == tables.IdentityEndorsementTable && len(m.Items) != 1 ||
			m.Name == tables.ServiceInfoTable &&
				bytes.Contains(m.Items[0].Value, []byte("pq_cert")) {
			t.Errorf("%s still has an identity of the service before", m.Name)
		}
	}
	s.Verify(files.Ledger)
	s.Backup(files.Ledger, files.Snapshots)
	out := mustOutput(t, "ledger", "show", files.Ledger, "--governance", "--replay")
	if strings.Contains(out, "not known") || strings.Contains(out, "DISCREPANCY") {
		t.Error(out)
	}
}

// checkPast reads each old write, and its receipts. One that no node signed has no JSON receipt.
func (r *releasedService) checkPast(t *testing.T, n *drill.Node) {
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	for i, id := range r.writes {
		got, _, err := n.ReadHistorical(c, "records", "key", id)
		fixture.Check(t, err)
		fixture.Equal(t, string(got), fmt.Sprint(id.Seqno))
		get := func(format string) (status int, body []byte) {
			fixture.Eventually(t, "a receipt", func() bool {
				a := fixture.Must(c.Do(t.Context(), http.MethodGet,
					"/node/receipt?transaction_id="+id.String()+format, nil, nil))(t)
				status, body = a.Status, a.Body
				return status != http.StatusAccepted
			})
			return status, body
		}
		_, body := get("&format=cose")
		fixture.Must(receipt.Verify(body, r.certs[i], receipt.Options{TxID: id}))(t)
		status, _ := get("")
		fixture.Equal(t, status, []int{http.StatusOK, http.StatusNotFound}[i%2], id)
	}
}

// checkProposal: members get the signed request of an old proposal with its payload.
func (r *releasedService) checkProposal(t *testing.T, n *drill.Node) {
	var signed struct{ Request []byte }
	fixture.Check(t, n.Get("/gov/members/proposals/"+r.Proposal+
		"/signature?api-version=2024-07-01", &signed))
	fixture.Contains(t, fixture.Must(cose.ParseGov(signed.Request))(t).Payload,
		"transition_service_to_open")
}

// The snapshot still has the last signature of a node, which is older than the snapshot.
func TestReleasedCCF7IsRecoveredFromASnapshotAlone(t *testing.T) {
	t.Parallel()
	r := newReleasedService(t)
	r.reopen(t, drill.NodeFiles{Ledger: t.TempDir(), Snapshots: r.Snapshots()})
}

// Damage in an open file is not the end of the ledger if the service signed after it.
func TestDamageBeforeASignatureOfTheServiceAlone(t *testing.T) {
	t.Parallel()
	s := ccf7.New(t, constitution.Default(), ccf7.Form{COSEOnly: true})
	s.Put("public:records", "key", "a value")
	s.Sign()
	cert := fixture.Save(t, "cert.pem", s.Cert)
	mustOutput(t, "recover", "plan", s.Dir, "--service-cert", cert)
	open := filepath.Join(s.Ledger(), "ledger_3")
	b := fixture.File(t, open)
	b[bytes.Index(b, []byte("public:records"))-1] ^= 0x40 // the length of the name
	fixture.Check(t, os.WriteFile(open, b, 0o600))
	code, out := service.Run(t, "recover", "plan", s.Dir, "--service-cert", cert)
	if code == 0 || !strings.Contains(out, "restore this file") {
		t.Errorf("exit code %d\n%s", code, out)
	}
}
