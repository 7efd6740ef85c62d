package auth_test

import (
	"encoding/base64"
	"errors"
	"testing"

	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// recordedService applies a recorded ledger, if there is one, and returns its signed requests.
func recordedService(f *testing.F, store *kv.Store, name string) [][]byte {
	f.Helper()
	paths := fixture.Optional(f, "ccf-services/"+name+"/ledger")
	if len(paths) == 0 {
		return nil
	}
	d := fixture.Must(chunk.OpenDir(paths[0]))(f)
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

// FuzzAuthenticate: only requests pass that their member signed for exactly this purpose.
func FuzzAuthenticate(f *testing.F) {
	store := kv.NewMemory()
	defer store.Close()
	envelopes := recordedService(f, store, "solo_js")
	types := []string{
		cose.TypeProposal, cose.TypeBallot, cose.TypeWithdrawal, cose.TypeAck, cose.TypeStateDigest,
		cose.TypeRecoveryShare,
	}
	for k, body := range envelopes {
		if len(body) < maxSeed { // a large input takes long to reduce
			f.Add(auth.ContentType, body, uint8(k%2)) // a proposal, or a ballot
		}
	}
	f.Add("application/json", []byte("{}"), uint8(0))
	f.Add("", []byte("\xd2\x84\x43\xa1\x01\x26\xa0\x40\x40"), uint8(1))
	f.Fuzz(func(t *testing.T, contentType string, body []byte, kind uint8) {
		tx := store.Begin()
		defer tx.Release()
		policy := auth.Policy{Type: types[int(kind)%len(types)], Active: kind&0x80 == 0}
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
	})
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
