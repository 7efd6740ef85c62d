package approve

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/share"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/attest/virtual"
	"concordat/node/client"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/recoveryplan"
	"concordat/tests/fixture"
)

const statusRecovering = "Recovering"

// moment is when a successor turns against the member.
type moment string

const (
	atOnce      moment = "at once"
	afterReview moment = "after the review"
	afterKey    moment = "while the member types its passphrase"
)

var (
	early  = []moment{atOnce}
	late   = []moment{afterReview, afterKey}
	always = []moment{atOnce, afterReview, afterKey}
)

// scene is a member, the service that it has lost, and a node that claims to continue that.
type scene struct {
	*fakeNode
	Options
	// The member's follower has all of lost. older lacks its last transactions.
	older, lost service
	memory      string
	knownURLs   []string
	verifiers   attest.Registry
	share       []byte
	declines    bool

	turn      map[moment]func(*scene)
	wasOpened bool // the share was decrypted
}

// newScene has a genuine successor. The member judges its code by a pin, or else by its follower.
func newScene(t *testing.T, status string, hasPin bool) *scene {
	known := claimsOf(t, knownProgram)
	s := &scene{older: found(t, known), memory: t.TempDir()}
	s.verifiers = attest.Registry{attest.FormatVirtual: virtual.Verifier{}}
	s.lost = s.older.grown()
	s.lost.writeFollower(s.memory)
	s.fakeNode = serve(s.lost.recovered(), s.lost.id.PEM, status)
	s.share, s.dealt.Commitments = deal(t)

	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "member",
		keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	member := fixture.Must(client.NewMember(cert, fixture.Must(key.PEM())(t)))(t)
	s.Options = Options{
		URLs: []string{s.url}, Member: member, Person: s,
		VerifyNode: func(id string, row *tables.NodeInfo, _ time.Time) (*attest.Claims, error) {
			return nodeevidence.VerifyRow(s.verifiers, id, row)
		},
		NewGuard: func(c *client.Client) (*guard.Guard, error) {
			return &guard.Guard{
				Memory: s.memory, KnownURLs: s.knownURLs, Service: c, ServiceCert: c.ServiceCert(),
			}, nil
		},
		OpenShare: func([]byte) ([]byte, error) {
			s.wasOpened = true
			s.reach(afterKey)
			return s.share, nil
		},
	}
	s.trust(s.lost.id.PEM)
	if hasPin {
		s.VerifyPin = (&pin.Pin{Code: []pin.Code{pin.Of(known)}}).Demand(s.verifiers)
	}
	return s
}

func deal(t *testing.T) (own, commitments []byte) {
	shares, _, commitments, _, err := share.SplitVerifiable(2, 3, rand.Reader)
	fixture.Check(t, err)
	return shares[0], commitments
}

func (s *scene) trust(cert []byte) {
	s.Trusted = fixture.Must(client.New(client.Options{URL: s.url, ServiceCert: cert}))(s.t)
	s.t.Cleanup(s.Trusted.Close)
}

// reach lets the successor turn. Only what it gets from then on is counted.
func (s *scene) reach(m moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if turn := s.turn[m]; turn != nil {
		turn(s)
		s.signed = 0
	}
}

func (s *scene) run() (*Report, error) {
	s.reach(atOnce)
	return fixture.Must(New(s.t.Context(), s.Options))(s.t).Run(s.t.Context())
}

func (s *scene) Tell(text string) { s.t.Log(text) }
func (s *scene) TellWait(string)  {}
func (s *scene) Show(*Kept)       {}

func (s *scene) Agrees(context.Context, []string) error {
	s.reach(afterReview)
	if s.declines {
		return ErrDeclined
	}
	return nil
}

func (s *scene) FindUndone(context.Context, *client.Client, ledger.TxID) *recoveryplan.Undone {
	return nil
}

func (s *scene) ListStepsLeft(context.Context, *client.Client, string) []string { return nil }

// eachScene runs a test before the members' vote without a pin, and after it with one.
func eachScene(t *testing.T, test func(*testing.T, *scene)) {
	for status, hasPin := range map[string]bool{statusRecovering: false, statusWaiting: true} {
		t.Run(status, func(t *testing.T) { test(t, newScene(t, status, hasPin)) })
	}
}

func TestAGenuineSuccessorGetsTheShare(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"alone":                func(*scene) {},
		"with a second node":   func(s *scene) { s.addHolder(knownProgram) },
		"after a dead address": func(s *scene) { s.URLs = []string{deadURL(s), s.url} },
		"with code that the member names": func(s *scene) {
			s.VerifyPin, s.NewCode = nil, []string{claimsOf(s.t, otherProgram).HostData}
			s.addHolder(otherProgram)
		},
		"whose certificate the member brings": func(s *scene) {
			s.VerifyPin, s.memory = nil, guard.NoMemory
			s.trust(s.id.PEM)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachScene(t, func(t *testing.T, s *scene) {
				needsVote := s.status == statusRecovering
				s.turn = map[moment]func(*scene){atOnce: change}
				r := fixture.Must(s.run())(t)
				fixture.Equal(t, r.WaitingFor, "")
				fixture.Equal(t, r.Open && r.ShareSubmitted, true)
				fixture.Equal(t, r.Voted, needsVote)
				fixture.Equal(t, r.Kept.Previous, s.lost.id.Key.ID())
				fixture.DeepEqual(t, s.shares, [][]byte{s.share})
			})
		})
	}
}

func deadURL(s *scene) string {
	server := s.node.Serve(s.t, nil)
	server.Close()
	return server.URL
}

// hostileSuccessors each fail one check. refusal is the error, or nil if the member only waits.
// says is a part of that error or of the reason to wait.
var hostileSuccessors = map[string]struct {
	moments []moment
	turn    func(*scene)
	refusal error
	says    string
}{
	"no certificate": {always, func(s *scene) { s.shown = "" }, ErrNoService, "check the address"},
	"the certificate of an authority": {always, func(s *scene) {
		valid := keys.CertValidity(s.id.Cert)
		s.shown = string(fixture.Must(keys.AuthorityCert(rand.Reader, s.id.Key, valid))(s.t))
	}, ErrNoService, "check the address"},
	"a certificate whose key it lacks": {always, func(s *scene) {
		s.own.Identity = s.recovered().node
	}, nil, "certificate"},
	"a service that was never open": {early, func(s *scene) {
		s.status = statusOpening
	}, ErrNothingToApprove, "never open"},
	"a stranger's open service": {early, func(s *scene) {
		s.status = statusOpen
	}, ErrNothingToApprove, "does not certify"},

	"a member who knows no code": {early, func(s *scene) {
		s.VerifyPin, s.memory = nil, guard.NoMemory
	}, ErrNoKnownCode, "nothing shows"},
	"a follower's copy that lists planted code": {early, func(s *scene) {
		s.VerifyPin, s.own.evidence = nil, prove(s.t, otherProgram, s.node)
		s.holders = []holder{s.own}
		found(s.t, claimsOf(s.t, otherProgram)).grown().writeCopy(s.memory)
	}, ErrNoKnownCode, "does not lead to its root"},
	"other code": {always, func(s *scene) {
		s.own.evidence = prove(s.t, otherProgram, s.node)
	}, ErrUnknownCode, "host data"},
	"other code than the new one that the member names": {early, func(s *scene) {
		s.VerifyPin, s.NewCode = nil, []string{claimsOf(s.t, "newer program").HostData}
		s.addHolder(otherProgram)
	}, ErrUnknownCode, "host data"},
	"other code, although the member brings the certificate beside new code": {early, func(s *scene) {
		s.VerifyPin, s.NewCode = nil, []string{claimsOf(s.t, "newer program").HostData}
		s.trust(s.id.PEM)
		s.addHolder(otherProgram)
	}, ErrUnknownCode, "host data"},
	"a platform that the member does not accept": {always, func(s *scene) {
		clear(s.verifiers)
	}, ErrUnknownCode, "irtual"},
	"the evidence of another node": {always, func(s *scene) {
		other := s.addHolder(knownProgram)
		s.own.evidence = other.evidence
	}, ErrUnknownCode, "node"},
	"other code behind it": {always, func(s *scene) {
		s.addHolder(otherProgram)
	}, ErrUnknownCode, "host data"},
	"borrowed evidence behind it": {always, func(s *scene) {
		s.addHolder(otherProgram).evidence = s.own.evidence
	}, ErrUnknownCode, "node"},
	"a primary that it does not list": {always, func(s *scene) {
		s.primary = "beef"
	}, ErrUnknownCode, "which leads"},

	"a stranger's recovery": {early, func(s *scene) {
		stranger := found(s.t, claimsOf(s.t, knownProgram))
		s.become(stranger.recovered(), stranger.id.PEM)
	}, ErrUnknownPrevious, "neither"},
	"no previous service": {early, func(s *scene) { s.previous = "" }, ErrUnknownPrevious, "names no"},
	"a stranger's ledger under the member's certificate": {early, func(s *scene) {
		s.become(found(s.t, claimsOf(s.t, knownProgram)).grown().recovered(), s.lost.id.PEM)
	}, guard.ErrTurnedBack, "--accept-loss"},
	"a ledger that was rolled back": {early, func(s *scene) {
		s.become(s.older.recovered(), s.lost.id.PEM)
	}, guard.ErrTurnedBack, "from 2.3 to 2.4 are missing"},
	"a fork of the same length": {early, func(s *scene) {
		s.become(s.older.grown().recovered(), s.lost.id.PEM)
	}, guard.ErrTurnedBack, "from 2.3 to 2.4 are missing"},
	"a ledger that the follower has outgrown": {always, func(s *scene) {
		s.lost.grown().writeFollower(s.memory)
	}, guard.ErrTurnedBack, "from 2.5 to 2.6 are missing"},
	"the receipt of another successor": {always, func(s *scene) {
		s.firstReceipt = s.lost.recovered().receipt()
	}, nil, "prove"},
	"an earlier service that still has a primary": {always, func(s *scene) {
		s.knownURLs = []string{serve(s.lost, nil, statusOpen).url}
	}, guard.ErrUnsafe, "--accept-fork"},
	"another successor than the reviewed one": {late, func(s *scene) {
		s.become(s.lost.recovered(), s.lost.id.PEM)
	}, ErrOtherSuccessor, "has gone on"},

	"no primary": {always, func(s *scene) { s.primary = "" }, nil, "knows no primary"},
	"a node that is in no recovery itself": {always, func(s *scene) {
		s.state = "PartOfNetwork"
	}, nil, "reads"},
	"another certificate for governance": {always, func(s *scene) {
		s.governed = string(s.lost.recovered().id.PEM)
	}, nil, "reads the public ledger"},
	"no quorum of seats": {early, func(s *scene) {
		s.status, s.vacant = statusRecovering, []map[string]string{{"address": "bob:9000"}}
	}, nil, "more of its nodes: bob:9000"},
	"a proposal that its proposer has not signed": {[]moment{atOnce, afterReview}, func(s *scene) {
		s.status, s.signature = statusRecovering, map[string]any{"request": []byte("forged")}
		s.proposal = fixture.Encode(s.t, openingProposal(s.previous, s.governed))
	}, ErrForgedProposal, "Do not vote"},
	"commitments of another dealing": {[]moment{afterKey}, func(s *scene) {
		_, s.dealt.Commitments = deal(s.t)
	}, ErrWrongShare, "is wrong"},
	"a node that falls silent": {late, func(s *scene) {
		off := httptest.NewTLSServer(nil)
		off.Close()
		s.knownURLs = []string{off.URL}
	}, guard.ErrUnsafe, "--accept SilentNodes"},
	"a member who says no": {early, func(s *scene) { s.declines = true }, ErrDeclined, "nothing"},
	"a member without its key": {early, func(s *scene) {
		s.status, s.OpenShare = statusWaiting, nil
	}, ErrShareNeeded, "--recovery-key"},
}

func TestAHostileSuccessorGetsNothing(t *testing.T) {
	for name, c := range hostileSuccessors {
		for _, m := range c.moments {
			t.Run(name+"/"+string(m), func(t *testing.T) {
				eachScene(t, func(t *testing.T, s *scene) {
					s.turn = map[moment]func(*scene){m: c.turn}
					r, err := s.run()
					if c.refusal == nil {
						fixture.Check(t, err)
						fixture.Contains(t, r.WaitingFor, c.says)
					} else {
						fixture.Fails(t, err, c.refusal)
						fixture.Fails(t, err, c.says)
					}
					fixture.Equal(t, len(s.shares), 0, "shares")
					fixture.Equal(t, s.signed, 0, "signed requests")
					fixture.Equal(t, s.wasOpened, m == afterKey, "the share was decrypted")
				})
			})
		}
	}
}

// The first successor may have opened and committed, and the follower has seen nothing of it.
func TestAMemberHelpsNoSecondSuccessor(t *testing.T) {
	eachScene(t, func(t *testing.T, s *scene) {
		status := s.status
		fixture.Equal(t, fixture.Must(s.run())(t).Open, true)
		s.turn = map[moment]func(*scene){atOnce: func(s *scene) {
			s.become(s.lost.recovered(), s.lost.id.PEM)
			s.status, s.proposal, s.shares = status, nil, nil
		}}
		fixture.Fails(t, fixture.Err(s.run()), guard.ErrTurnedBack)
		fixture.Equal(t, s.signed, 0, "signed requests")
	})
}

func TestAReviewLeavesNoTraceInTheMemory(t *testing.T) {
	s := newScene(t, statusRecovering, false)
	s.declines = true
	fixture.Fails(t, fixture.Err(s.run()), ErrDeclined)
	names := fixture.Must(os.ReadDir(filepath.Dir(memdir.In(s.memory).File())))(t)
	fixture.Equal(t, len(names), 1, names)
}
