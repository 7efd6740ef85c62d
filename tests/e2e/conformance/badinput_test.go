//go:build integration

package conformance

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
)

// Any node refuses wrong requests of members and strangers clearly, with the right code, and
// nothing is written.
func TestBadInput(t *testing.T) {
	s := sharedService(t)
	s.adoptConstitution(t, scripted)
	for _, c := range badInput {
		t.Run(c.name, func(t *testing.T) {
			tt := &tester{t, s}
			id := tt.openProposal()
			tt.vote(s.members[1], id, yes).Must(200)
			tt.expectUnchanged(func() {
				for range c.repetitions() {
					c.send(tt, id)
				}
			})
			tt.withdraw(s.members[0], id).Must(200)
		})
	}
}

// badInputCase is one kind of bad input. It is sent to each node unless it is slow.
type badInputCase struct {
	name string
	send func(t *tester, open string)
	slow bool
}

func (b badInputCase) repetitions() int {
	if b.slow {
		return 1
	}
	return 3
}

var badInput = []badInputCase{
	{"no COSE at all", func(t *tester, _ string) {
		for _, body := range [][]byte{
			nil, []byte("{}"), {0xd2}, {0xd2, 0x84}, []byte(strings.Repeat("\x81", 1000)),
			[]byte(strings.Repeat("\xd2", 1000)),
		} {
			t.postEnvelope(createPath, body).Refused(500, "InternalError")
		}
	}, false},
	{"headers of the wrong kind", func(t *tester, _ string) {
		m := t.members[0]
		for _, header := range [][]headerEntry{
			{{int64(1), "ES384"}, {int64(4), []byte(m.id)}, {headerType, "proposal"}, {headerCreated, int64(1)}},
			{{int64(1), int64(cose.ES384)}, {int64(4), m.id}, {headerType, "proposal"}, {headerCreated, int64(1)}},
			{{int64(1), int64(cose.ES384)}, {int64(4), []byte(m.id)}, {headerType, int64(5)}, {headerCreated, int64(1)}},
			{{int64(1), int64(cose.ES384)}, {int64(4), []byte(m.id)}, {headerType, "proposal"}, {headerCreated, "today"}},
			{{int64(1), int64(cose.ES384)}, {int64(4), []byte(m.id)}, {headerType, "proposal"}, {headerCreated, int64(-1)}},
			{{int64(1), int64(cose.ES384)}, {headerType, "proposal"}, {headerCreated, int64(1)}},
			{{int64(4), []byte(m.id)}, {headerType, "proposal"}, {headerCreated, int64(1)}},
			{},
		} {
			t.postEnvelope(createPath, t.signWithHeader(m, header, []byte(noopProposal()))).
				Refused(500,
					"InternalError")
		}
	}, false},
	{"somebody else's name", func(t *tester, open string) {
		m, mallory := t.members[0], unregisteredIdentity(t, "mallory")
		body := t.signWithHeader(mallory, t.completeHeader(m, cose.ES384), []byte(noopProposal()))
		t.postEnvelope(createPath, body).Unauthorized("active_member_cose_sign1",
			"Failed to validate COSE Sign1")
		t.vote(mallory, open, yes).Unauthorized("active_member_cose_sign1",
			"Signer is not a known member")
		t.withdraw(mallory, open).Unauthorized("active_member_cose_sign1",
			"Signer is not a known member")
	}, false},
	{"a ballot of one moved to another", func(t *tester, open string) {
		t.postSigned(t.members[0], ballotPath(open, t.members[2].id)+":submit",
			cose.RequestHeader{Type: cose.TypeBallot, ProposalID: open}, []byte(`{"ballot":"x"}`)).
			Refused(400, "InvalidResourceName")
		t.postSigned(t.members[0], ballotPath(open, t.members[0].id)+":submit",
			cose.RequestHeader{Type: cose.TypeBallot, ProposalID: unknownID},
			[]byte(`{"ballot":"x"}`)).
			Refused(400, "InvalidResourceName")
		t.postSigned(t.members[0], digestPath(t.members[1])+":ack",
			cose.RequestHeader{Type: cose.TypeAck}, []byte(`{"stateDigest":""}`)).
			Refused(400, "InvalidAuthenticationInfo")
		t.postSigned(t.members[0], digestPath(t.members[1])+":update",
			cose.RequestHeader{Type: cose.TypeStateDigest},
			nil).Refused(400, "InvalidAuthenticationInfo")
	}, false},
	{"ballots that are no modules", func(t *tester, open string) {
		for _, ballot := range []string{
			"", "export", "function vote() { return true }", "export const vote = 5",
			"export function vote( {", "import x from 'y'; export function vote() {}",
		} {
			t.vote(t.members[2], open, ballot).Refused(500, "InternalError")
		}
	}, false},
	{"proposals that are none", func(t *tester, _ string) {
		for _, text := range []string{
			"", "{", "nonsense", `{"actions":null}`, `{}`, `[]`, `"x"`, "5",
		} {
			t.propose(t.members[0], text).Refused(500,
				"InternalError", "Failed to execute validation: ")
		}
		for _, text := range []string{
			`{"actions":[{}]}`, `{"actions":[{"name":5}]}`, `{"actions":[{"name":"__proto__"}]}`,
			`{"actions":[{"name":"set_user","args":5}]}`, `{"actions":"x"}`,
		} {
			t.propose(t.members[0], text).Refused(400, "ProposalFailedToValidate")
		}
	}, false},
	{"constitutions that do not parse", func(t *tester, _ string) {
		for _, text := range []string{
			"export function", "\x00", "export default 5", strings.Repeat("(", 100_000),
		} {
			t.expectInvalid("set_constitution at position 0 failed validation",
				action{"set_constitution", args{"constitution": text}})
		}
	}, false},
	{"shares when nobody waits for them", func(t *tester, _ string) {
		m := t.members[0]
		for _, payload := range []string{
			"", "{}", `{"share":5}`, `{"share":"!"}`, `{"share":"` + strings.Repeat("A", 60) + `"}`,
		} {
			t.postSigned(m, "/gov/recovery/members/"+m.id+":recover",
				cose.RequestHeader{Type: cose.TypeRecoveryShare}, []byte(payload)).
				Refused(403, "ServiceNotWaitingForRecoveryShares")
		}
	}, false},
	{"acknowledgements of something else", func(t *tester, _ string) {
		m := t.members[0]
		for payload, code := range map[string]string{
			"": "InvalidInput", "{}": "InvalidInput", `{"stateDigest":5}`: "InvalidInput",
			`{"stateDigest":"00"}`: "StateDigestMismatch",
		} {
			t.postSigned(m, digestPath(m)+":ack", cose.RequestHeader{Type: cose.TypeAck},
				[]byte(payload)).Refused(400, code)
		}
	}, false},
	{"scripts that take too much", func(t *tester, _ string) {
		// At the primary, because filling the heap takes longer than a backup waits.
		heap := `(() => { const all = []; for (;;) { all.push(new Array(100000).fill(1)); } })()`
		deep := `(() => { const f = () => f() + 1; return f(); })()`
		for _, script := range []string{heap, deep} {
			t.setNextPeer(t.primary())
			b := fixture.Encode(t, scriptedProposal(script, "", ""))
			t.propose(t.members[0], string(b)).Refused(500,
				"InternalError", "Failed to resolve(): ")
		}
	}, true},
}

// TestEndlessScripts: endless loops are stopped wherever they are: in functions, or while a module
// loads. What these scripts should decide stays undecided. All run at the same time.
func TestEndlessScripts(t *testing.T) {
	s := sharedService(t)
	s.adoptConstitution(t, scripted)
	tt := &tester{t, s}
	const loop, tooLong = "for (;;) {}", "Operation took too long to complete."
	m := s.members
	sent := map[string][]byte{}
	for name, p := range map[string]map[string]any{
		"Failed to resolve(): " + tooLong:          scriptedProposal(loop, "", ""),
		"Failed to apply(): " + tooLong:            scriptedProposal(resolveAtOnce, "", loop),
		"Failed to execute validation: " + tooLong: {"validate": loop},
		"set_constitution at position 0 failed validation": {"actions": []action{{"set_constitution", args{
			"constitution": loop +
				" export function validate(a) {} export function resolve(a, b, c) {} export function apply(a, b) {}",
		}}}},
	} {
		text := fixture.Encode(t, p)
		sent[name] = tt.signWithHeader(m[0], tt.completeHeader(m[0], cose.ES384), text)
	}
	tt.expectUnchanged(func() {
		for want, r := range tt.proposeConcurrently(sent) {
			if strings.HasPrefix(want, "set_constitution") {
				r.Refused(400, "ProposalFailedToValidate", want)
				continue
			}
			r.Refused(500, "InternalError", want)
		}
	})
	id := tt.openProposal()
	tt.setNextPeer(tt.primary())
	tt.vote(m[0], id, loop+yes).Must(200).IsJSON(openView(id, m[0], m[0]))
	tt.withdraw(m[0], id).Must(200)
}

// proposeConcurrently sends proposals to the primary at the same time, each on a connection of its
// own.
func (t *tester) proposeConcurrently(bodies map[string][]byte) map[string]*reply {
	t.Helper()
	p := t.primary()
	path := p.url + t.withAPIVersion(createPath)
	all := map[string]*reply{}
	var mu sync.Mutex
	var sending sync.WaitGroup
	for name, body := range bodies {
		c := t.newCheckedClient(t)
		sending.Go(func() {
			r := t.do(c, p, http.MethodPost, path, http.Header{"Content-Type": {typeCOSE}}, body)
			mu.Lock()
			defer mu.Unlock()
			all[name] = r
		})
	}
	sending.Wait()
	return all
}
