//go:build integration

package conformance

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// member is a person who signs.
type member struct {
	name, id  string
	cert      []byte
	key       *keys.PrivateKey
	enc       *keys.EncryptionKey // nil without a part in recovery
	encPublic []byte
}

func loadMember(t testing.TB, name, prefix string) *member {
	t.Helper()
	m := &member{
		name: name, cert: fixture.File(t, prefix+"_cert.pem"),
		encPublic: fixture.File(t, prefix+"_enc_pubk.pem"),
		key:       fixture.Must(keys.ParsePrivateKeyPEM(fixture.File(t, prefix+"_privk.pem")))(t),
		enc: fixture.Must(keys.ParseEncryptionKeyPEM(
			fixture.File(t, prefix+"_enc_privk.pem")))(t),
	}
	m.id = service.CertID(t, m.cert)
	return m
}

// newIdentity makes a member or user without a recovery key. The certificate is valid from a given
// day on.
func newIdentity(t testing.TB, name string, curve elliptic.Curve, from time.Time) *member {
	t.Helper()
	key, cert, err := keys.NewIdentity(rand.Reader, curve, name, keys.ValidForDays(from, 30))
	fixture.Check(t, err)
	return &member{name: name, cert: cert, key: key, id: service.CertID(t, cert)}
}

// unregisteredIdentity returns an identity that is not registered.
func unregisteredIdentity(t testing.TB, name string) *member {
	t.Helper()
	return newIdentity(t, name, elliptic.P384(), time.Now().Add(-time.Hour))
}

func newRecoveryMember(t testing.TB, name string) *member {
	t.Helper()
	m := unregisteredIdentity(t, name)
	m.enc = fixture.Must(keys.GenerateEncryptionKey(rand.Reader))(t)
	m.encPublic = fixture.Must(m.enc.PublicPEM())(t)
	return m
}

type action struct {
	Name string `json:"name"`
	Args any    `json:"args,omitempty"`
}

type args = service.Args

func proposal(actions ...action) string {
	b, err := json.Marshal(map[string]any{"actions": append([]action{}, actions...)})
	if err != nil {
		panic(err) // a mistake in the tests' own values
	}
	return string(b)
}

const (
	yes = "export function vote(proposal, proposerId) { return true; }"
	no  = "export function vote(proposal, proposerId) { return false; }"
)

func (t *tester) postSigned(m *member, path string, h cose.RequestHeader, payload []byte) *reply {
	t.Helper()
	h.Kid = m.id
	if h.CreatedAt == 0 {
		h.CreatedAt = t.nextCreatedAt()
	}
	return t.postEnvelope(path, fixture.Must(cose.SignGov(rand.Reader, m.key, h, payload))(t))
}

func (t *tester) postEnvelope(path string, body []byte) *reply {
	t.Helper()
	return t.post(t.withAPIVersion(path), http.Header{"Content-Type": {typeCOSE}}, body)
}

const createPath = "/gov/members/proposals:create"

func (t *tester) propose(m *member, text string) *reply {
	t.Helper()
	return t.postSigned(m, createPath, cose.RequestHeader{Type: cose.TypeProposal}, []byte(text))
}

func ballotPath(proposal, member string) string {
	return fmt.Sprintf("/gov/members/proposals/%s/ballots/%s", proposal, member)
}

func (t *tester) vote(m *member, id, ballot string) *reply {
	t.Helper()
	payload := fixture.Encode(t, map[string]string{"ballot": ballot})
	return t.postSigned(m, ballotPath(id, m.id)+":submit",
		cose.RequestHeader{Type: cose.TypeBallot, ProposalID: id}, payload)
}

func (t *tester) withdraw(m *member, id string) *reply {
	t.Helper()
	return t.postSigned(m, "/gov/members/proposals/"+id+":withdraw",
		cose.RequestHeader{Type: cose.TypeWithdrawal, ProposalID: id}, nil)
}

// openProposal makes a proposal by the first member that stays open.
func (t *tester) openProposal(actions ...action) string {
	t.Helper()
	r := t.propose(t.members[0], proposal(actions...)).Must(http.StatusOK)
	if r.Str("proposalState") != "Open" {
		t.Fatalf("%s: %s", r.What, r.Body)
	}
	return r.Str("proposalId")
}

// voteUntilDecided makes members vote for a proposal until it is accepted or refused. A change of
// the nodes may have to wait for the one before it.
func (t *tester) voteUntilDecided(id string) *reply {
	t.Helper()
	var r *reply
	for _, m := range t.members {
		end := time.Now().Add(service.Timeout)
		for r = t.vote(m, id, yes); r.Failure().Code == "ReconfigurationInProgress" &&
			time.Now().Before(end); {
			r = t.vote(m, id, yes)
		}
		if r.Status != http.StatusOK || r.Str("proposalState") != "Open" {
			return r
		}
	}
	return r
}

// passProposal makes the members propose and accept actions.
func (t *tester) passProposal(actions ...action) string {
	t.Helper()
	id := t.openProposal(actions...)
	t.expectAccepted(t.voteUntilDecided(id))
	return id
}

func (t *tester) expectAccepted(r *reply) *reply {
	t.Helper()
	if r.Must(http.StatusOK).Str("proposalState") != "Accepted" {
		t.Fatalf("%s: %s", r.What, r.Body)
	}
	return r
}

// expectApplyFails expects a 500 for the deciding ballot. The proposal must then be as before that
// ballot.
func (t *tester) expectApplyFails(text string, actions ...action) {
	t.Helper()
	id := t.openProposal(actions...)
	t.voteUntilDecided(id).Refused(http.StatusInternalServerError, "InternalError", text)
	t.getGov("/gov/members/proposals/"+id).Must(http.StatusOK).HasValue("Open", "proposalState")
	t.withdraw(t.members[0], id).Must(http.StatusOK)
}

// expectInvalid expects that a proposal is refused because it does not validate.
func (t *tester) expectInvalid(text string, actions ...action) {
	t.Helper()
	t.propose(t.members[0], proposal(actions...)).Refused(http.StatusBadRequest,
		"ProposalFailedToValidate", text)
}

func (t *tester) setMember(m *member, more args) action {
	a := args{"cert": string(m.cert)}
	if m.encPublic != nil {
		a["encryption_pub_key"] = string(m.encPublic)
	}
	maps.Copy(a, more)
	return action{"set_member", a}
}

// register adds a member, and removes it after the check.
func (t *tester) register(m *member, more args) {
	t.Helper()
	t.passProposal(t.setMember(m, more))
	t.Cleanup(func() {
		for i := range t.members {
			if t.members[i] == m {
				t.members = append(t.members[:i:i], t.members[i+1:]...)
				break
			}
		}
		t.passProposal(action{"remove_member", args{"member_id": m.id}})
	})
}

func digestPath(m *member) string { return "/gov/members/state-digests/" + m.id }

// activate makes a registered member active.
func (t *tester) activate(m *member) *reply {
	t.Helper()
	digest := t.postSigned(m, digestPath(m)+":update", cose.RequestHeader{
		Type: cose.TypeStateDigest,
	},
		nil).Must(http.StatusOK)
	return t.postSigned(m, digestPath(m)+":ack", cose.RequestHeader{Type: cose.TypeAck},
		[]byte(digest.Body))
}

// addActiveMember registers and activates a member, who then votes too.
func (t *tester) addActiveMember(m *member, more args) {
	t.Helper()
	t.register(m, more)
	t.activate(m).Must(http.StatusNoContent)
	t.members = append(t.members, m)
}
