package auth_test

import (
	"encoding/base64"
	"errors"
	"path/filepath"
	"testing"

	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// applyLedger applies a ledger to a store, and returns its signed requests.
func applyLedger(f *testing.F, store *kv.Store, dir string) [][]byte {
	f.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(f)
	var envelopes [][]byte
	fixture.Check(f, d.Entries(func(_ ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(raw)
		if err != nil {
			return err
		}
		store.Apply(e.ID(), e.Public.Writes)
		for _, m := range e.Public.Writes {
			if m.Name == tables.CoseHistoryTable {
				for _, w := range m.Writes {
					envelopes = append(envelopes, decodeRow(f, w.Value))
				}
			}
		}
		return nil
	}))
	return envelopes
}

func decodeRow(f *testing.F, row []byte) []byte {
	f.Helper()
	var text string
	fixture.Decode(f, row, &text)
	return fixture.Must(base64.StdEncoding.DecodeString(text))(f)
}

// maxSeed is the size of the largest seed request.
const maxSeed = 2 << 10

var messageTypes = []string{
	cose.TypeProposal, cose.TypeBallot, cose.TypeWithdrawal, cose.TypeAck, cose.TypeStateDigest,
	cose.TypeRecoveryShare,
}

// policyOf returns the policy that a byte of the fuzzer chooses.
func policyOf(kind uint8) auth.Policy {
	return auth.Policy{Type: messageTypes[int(kind)%len(messageTypes)], Active: kind&0x80 == 0}
}

// seedService returns the state after a ledger, and adds its proposals and ballots as seeds. One of
// them must be accepted, or the target would check only refusals.
func seedService(f *testing.F, dir string) *kv.Store {
	store, contentType, accepted := memory.Store(f), auth.ContentType, false
	requests := applyLedger(f, store, dir)
	tx := store.Begin()
	defer tx.Release()
	for _, body := range requests {
		if len(body) >= maxSeed { // a large input takes long to reduce
			continue
		}
		for kind := range uint8(2) { // a proposal, or a ballot
			f.Add(contentType, body, kind)
			_, err := auth.Authenticate(tx, &contentType, body, policyOf(kind))
			accepted = accepted || err == nil
		}
	}
	fixture.Equal(f, accepted, true, dir, "has a request that is accepted")
	return store
}

// FuzzAuthenticate: only requests pass that their member signed for exactly this purpose.
func FuzzAuthenticate(f *testing.F) {
	stores := []*kv.Store{seedService(f, filepath.Join(fixture.StoredBackup(f), "ledger"))}
	for _, dir := range fixture.Optional(f, "ccf-services/solo_js/ledger") {
		stores = append(stores, seedService(f, dir))
	}
	f.Add("application/json", []byte("{}"), uint8(0))
	f.Add("", []byte("\xd2\x84\x43\xa1\x01\x26\xa0\x40\x40"), uint8(1))
	f.Fuzz(func(t *testing.T, contentType string, body []byte, kind uint8) {
		for _, store := range stores {
			checkAuthenticate(t, store, contentType, body, policyOf(kind))
		}
	})
}

func checkAuthenticate(t *testing.T, store *kv.Store, contentType string, body []byte,
	policy auth.Policy) {
	tx := store.Begin()
	defer tx.Release()
	header := &contentType
	if contentType == "none" {
		header = nil
	}
	req, err := auth.Authenticate(tx, header, body, policy)
	if tx.Wrote() {
		t.Fatal("asking who it is wrote something")
	}
	if err != nil {
		var refused *auth.Refused
		var fault *cose.DecodeError
		if !errors.As(err, &refused) && !errors.As(err, &fault) {
			t.Fatalf("%v (%T)", err, err)
		}
		return
	}
	checkAcceptedRequest(t, tx, req, contentType, body, policy)
}

// checkAcceptedRequest checks the claims of an accepted request in another way.
func checkAcceptedRequest(t *testing.T, tx *kv.Tx, req *auth.Request, contentType string,
	body []byte,
	policy auth.Policy) {
	m, err := cose.ParseGov(body)
	if err != nil || contentType != auth.ContentType || !m.HasType || m.Type != policy.Type ||
		m.Kid != req.MemberID {
		t.Fatalf("accepted %q as %+v: %v", contentType, req, err)
	}
	pem, ok := tables.MemberCerts.PEM(tx, req.MemberID)
	if !ok {
		t.Fatal("a stranger is accepted")
	}
	parsed, err := keys.ParseCertPEM([]byte(pem))
	if err != nil || keys.CertID(parsed.Raw) != req.MemberID {
		t.Fatalf("%s signs with the certificate of another: %v", req.MemberID, err)
	}
	info, _, err := tables.Members.Get(tx, req.MemberID)
	if err != nil || policy.Active && info.Status != tables.MemberActive {
		t.Fatalf("%s is %s: %v", req.MemberID, info.Status, err)
	}
	if req.Digest() == req.TwinDigest() {
		t.Fatal("a request is its own twin")
	}
}
