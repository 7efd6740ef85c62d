package node

import (
	"crypto/elliptic"
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/host/config"
	"concordat/node/serve/endpoints"
	"concordat/tests/fixture"
)

// Heartbeats keep the configured distance, and an election timeout has enough ticks for two backups
// to draw different ones.
func TestTicks(t *testing.T) {
	for _, tt := range []struct{ message, election time.Duration }{
		{100 * time.Millisecond, 5 * time.Second}, // CCF's defaults
		{100 * time.Millisecond, 6 * time.Second},
		{150 * time.Millisecond, 1500 * time.Millisecond},
		{100 * time.Millisecond, 200 * time.Millisecond}, // the least that is accepted
		{time.Millisecond, 2 * time.Millisecond},
		{time.Millisecond, 10 * time.Minute},
		{3 * time.Second, 10 * time.Minute},
	} {
		c := config.Consensus{
			MessageTimeout:  config.Duration{Duration: tt.message},
			ElectionTimeout: config.Duration{Duration: tt.election},
		}
		tick, heartbeat, election := raftTicks(&c)
		if tick < time.Millisecond || heartbeat < 1 || election <= heartbeat {
			t.Errorf("%v: tick %v, heartbeat %d, election %d", tt, tick, heartbeat, election)
		}
		if beat := time.Duration(heartbeat) * tick; tt.message >= 20*time.Millisecond &&
			(beat > tt.message || beat < tt.message*9/10) {
			t.Errorf("%v: a heartbeat each %v", tt, beat)
		}
		// Raft waits one to two of its timeouts.
		if least := time.Duration(election) * tick; tt.election >= 20*time.Millisecond &&
			(least < tt.election*7/10 || least > tt.election) {
			t.Errorf("%v: an election after %v at the earliest", tt, least)
		}
		if tt.election >= 200*time.Millisecond && election < minElectionTicks {
			t.Errorf("%v: an election timeout of %d ticks", tt, election)
		}
	}
}

// Consensus limits the signature transactions that clients wait for only if an operator set a rate,
// even if that is the default rate.
func TestSignatureRate(t *testing.T) {
	c := config.Default()
	fixture.Equal(t, signatureRate(&c.LedgerSignatures), 0, "unset")
	set := uint64(50)
	c.LedgerSignatures.Rate = &set
	fixture.Equal(t, signatureRate(&c.LedgerSignatures), 50, "50")
}

// A node may start in vain, with a wrong target or while the service cannot be reached. The machine
// still remembers its earlier node, which the service counts on.
func TestNodesThatNeverJoined(t *testing.T) {
	c := config.Default()
	c.Command.Type = "Join"
	dir := t.TempDir()
	start := func() (*Node, string) {
		key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(),
			"node", keys.ValidForDays(time.Now(), 1))
		fixture.Check(t, err)
		n := &Node{
			opts: Options{Config: &c, Dir: dir, Log: fixture.Quiet},
			id:   &nodeIdentity{selfSigned: cert}, peer: &endpoints.PeerListener{},
		}
		fixture.Check(t, n.writeOutputs())
		t.Cleanup(func() { _ = n.files.Cleanup(false) })
		return n, key.ID()
	}
	n, first := start()
	n.invitation.ClearFormer()
	for range 3 {
		_ = n.files.Cleanup(false)
		if n, _ = start(); !slices.Equal(n.invitation.Former, []string{first}) {
			t.Errorf("%q, want %s", n.invitation.Former, first)
		}
	}
	n.invitation.ClearFormer()
	_ = n.files.Cleanup(false)
	if n, _ = start(); len(n.invitation.Former) != 1 || n.invitation.Former[0] == first {
		t.Errorf("%q, after one that joined", n.invitation.Former)
	}
}
