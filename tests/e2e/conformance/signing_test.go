//go:build integration

package conformance

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/binary"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
)

// headerEntry is an entry of a protected header, in the order of the header.
type headerEntry struct {
	label any // int64 or string
	value any // int64, string or []byte
}

func cborHead(major byte, n uint64) []byte {
	switch {
	case n < 24:
		return []byte{major<<5 | byte(n)}
	case n < 1<<16:
		return binary.BigEndian.AppendUint16([]byte{major<<5 | 25}, uint16(n))
	}
	return binary.BigEndian.AppendUint64([]byte{major<<5 | 27}, n)
}

func cborItem(t testing.TB, v any) []byte {
	t.Helper()
	switch v := v.(type) {
	case int64:
		if v < 0 {
			return cborHead(1, uint64(-1-v))
		}
		return cborHead(0, uint64(v))
	case []byte:
		return append(cborHead(2, uint64(len(v))), v...)
	case string:
		return append(cborHead(3, uint64(len(v))), v...)
	}
	t.Fatalf("no CBOR for %T", v)
	return nil
}

const (
	headerType    = "ccf.gov.msg.type"
	headerCreated = "ccf.gov.msg.created_at"
)

// signWithHeader sends a request with any protected header. Its signature is right if the algorithm
// fits the key.
func (t *tester) signWithHeader(m *member, header []headerEntry, payload []byte) []byte {
	t.Helper()
	protected := cborHead(5, uint64(len(header)))
	for _, p := range header {
		protected = append(append(protected, cborItem(t, p.label)...), cborItem(t, p.value)...)
	}
	digest := fixture.Must(cose.ToBeSigned(cose.ES384, protected, payload))(t)
	signature := fixture.Must(m.key.SignRaw(rand.Reader, digest))(t)
	return cose.FinishGov(protected, payload, signature)
}

func (t *tester) completeHeader(m *member, alg int64) []headerEntry {
	return []headerEntry{
		{int64(1), alg}, {int64(4), []byte(m.id)}, {headerType, "proposal"}, {headerCreated, int64(t.nextCreatedAt())},
	}
}

// noopProposal returns a proposal that changes nothing when it is accepted.
func noopProposal() string {
	return proposal(action{"remove_user", args{"user_id": strings.Repeat("0", 64)}})
}

var signingChecks = []check{
	{1, "no_api_version", func(t *tester) {
		t.get("/gov/service/info").Must(200)
		t.get("/gov/service/javascript-app?api-version=latest").Must(200)
	}},
	{2, "unknown_api_version", func(t *tester) {
		t.get("/gov/service/info?api-version=2020-01-01").Refused(400,
			"UnsupportedApiVersionValue", versionPreview, version2024)
	}},
	{3, "preview_version_of_the_app", func(t *tester) {
		for _, path := range []string{
			"javascript-app", "javascript-modules", "javascript-modules/%2Flogging.js",
		} {
			t.get("/gov/service/"+path+"?api-version="+versionPreview).Refused(400,
				"UnsupportedApiVersionValue", version2024)
		}
	}},
	{4, "proposal_of_another_type", func(t *tester) {
		t.postSigned(t.members[0], createPath, cose.RequestHeader{Type: "incorrect"},
			[]byte(noopProposal())).
			Unauthorized("active_member_cose_sign1",
				"Found ccf.gov.msg.type set to incorrect, expected ccf.gov.msg.type to be proposal")
	}},
	{5, "ack_of_another_type", func(t *tester) {
		m := t.members[0]
		t.postSigned(m, digestPath(m)+":ack", cose.RequestHeader{Type: "incorrect"},
			[]byte(`{"stateDigest":""}`)).
			Unauthorized("member_cose_sign1",
				"Found ccf.gov.msg.type set to incorrect, expected ccf.gov.msg.type to be ack")
	}},
	{6, "unknown_signer", func(t *tester) {
		t.propose(unregisteredIdentity(t, "mallory"), noopProposal()).
			Unauthorized("active_member_cose_sign1",
				"Signer is not a known member")
	}},
	{7, "accepted_member_proposes", func(t *tester) {
		dave := unregisteredIdentity(t, "dave")
		t.register(dave, nil)
		t.propose(dave, noopProposal()).Unauthorized("active_member_cose_sign1",
			"Signer is not an ACTIVE member")
	}},
	{8, "wrong_content_type", checkWrongContentType},
	{9, "no_created_at", func(t *tester) {
		m := t.members[0]
		t.postEnvelope(createPath, t.signWithHeader(m, t.completeHeader(m, cose.ES384)[:3],
			[]byte(noopProposal()))).
			Refused(500, "InternalError", "Missing created_at in protected header")
	}},
	{10, "unsupported_algorithm", func(t *tester) {
		m := t.members[0]
		for alg, text := range map[int64]string{
			-37: "Unsupported algorithm: -37", -8: "Unsupported algorithm: -8",
		} {
			t.postEnvelope(createPath, t.signWithHeader(m, t.completeHeader(m, alg),
				[]byte(noopProposal()))).Unauthorized("active_member_cose_sign1", text)
		}
	}},
	{11, "tampered_payload", func(t *tester) {
		m := t.members[0]
		good := t.signWithHeader(m, t.completeHeader(m, cose.ES384), []byte(noopProposal()))
		bad := []byte(strings.Replace(string(good), "remove_user", "remove_uses", 1))
		t.postEnvelope(createPath, bad).Unauthorized("active_member_cose_sign1",
			"Failed to validate COSE Sign1")
		t.postEnvelope(createPath, good).Must(200)
	}},
	{12, "expired_certificate", func(t *tester) {
		old := newIdentity(t, "old", elliptic.P256(), time.Now().Add(-60*24*time.Hour))
		t.addActiveMember(old, nil)
		id := t.propose(old, noopProposal()).Must(200).Str("proposalId")
		t.withdraw(old, id).Must(200)
	}},
	{13, "ballot_for_another_proposal", func(t *tester) {
		id, other := t.openProposal(), t.openProposal()
		m := t.members[0]
		for _, signedID := range []string{other, ""} {
			t.postSigned(m, ballotPath(id, m.id)+":submit",
				cose.RequestHeader{Type: cose.TypeBallot, ProposalID: signedID},
				[]byte(`{"ballot":"x"}`)).
				Refused(400, "InvalidResourceName", "Authenticated proposal id does not match URL")
		}
		t.postSigned(m, "/gov/members/proposals/"+id+":withdraw",
			cose.RequestHeader{Type: cose.TypeWithdrawal, ProposalID: other}, nil).
			Refused(400, "InvalidResourceName", "Authenticated proposal id does not match URL")
	}},
	{14, "ballot_of_another_member", func(t *tester) {
		id := t.openProposal()
		t.postSigned(t.members[0], ballotPath(id, t.members[1].id)+":submit",
			cose.RequestHeader{Type: cose.TypeBallot, ProposalID: id}, []byte(`{"ballot":"x"}`)).
			Refused(400, "InvalidResourceName")
	}},
	{15, "short_id", func(t *tester) {
		short := strings.Repeat("a", 63)
		for _, path := range []string{
			"members/proposals/" + short, "members/proposals/" + short + "/actions",
			"members/proposals/" + short + "/ballots/" + t.members[0].id,
			"service/members/" + short, "service/users/" + short, "service/nodes/" + short,
			"recovery/encrypted-shares/" + short,
		} {
			t.getGov("/gov/"+path).Refused(400, "InvalidResourceName")
		}
		t.withdraw(t.members[0], short).Refused(400, "InvalidResourceName")
	}},
	{109, "authentication_before_version", func(t *tester) {
		t.post(createPath+"?api-version=1999", nil,
			[]byte("nothing signed")).Refused(401, "InvalidAuthenticationInfo")
		m := t.members[0]
		body := t.signWithHeader(m, t.completeHeader(m, cose.ES384), []byte(noopProposal()))
		t.post(createPath+"?api-version=1999", http.Header{"Content-Type": {typeCOSE}},
			body).Refused(400, "UnsupportedApiVersionValue")
	}},
}

func checkWrongContentType(t *tester) {
	m := t.members[0]
	body := t.signWithHeader(m, t.completeHeader(m, cose.ES384), []byte(noopProposal()))
	for _, c := range []struct{ contentType, reason string }{
		{"application/json", "Content type is not set to application/cose"},
		{"application/cose; charset=utf-8", "Content type is not set to application/cose"},
		{"", "Missing content-type header"},
	} {
		header := http.Header{}
		if c.contentType != "" {
			header.Set("Content-Type", c.contentType)
		}
		r := t.post(t.withAPIVersion(createPath), header,
			body).Unauthorized("active_member_cose_sign1", c.reason)
		if got := r.Header.Get("Www-Authenticate"); !strings.HasPrefix(got, "COSE-SIGN1 ") {
			t.Errorf("www-authenticate: %q", got)
		}
	}
}
