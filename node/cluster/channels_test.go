package cluster

import (
	"strings"
	"testing"

	"concordat/consensus"
	"concordat/consensus/channel"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/peer"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

// A primary of the previous release may have trusted such a node.
func TestATrustedNodeThatIsTooOldGetsNoChannel(t *testing.T) {
	key, provider := pki.Key(t), fixture.Must(virtual.New(strings.NewReader("program")))(t)
	evidence := fixture.Must(provider.Attest(attest.BindKey(key.SPKI())))(t)
	remote := &channel.Remote{
		NodeID: key.ID(), SPKI: key.SPKI(),
		Evidence: fixture.Must(attest.MarshalExtension(evidence))(t),
	}
	cfg := &Config{
		Ledger:    func() *consensus.Replica { return new(consensus.Replica) },
		Recovery:  Recovery{Unproven: func() bool { return false }},
		Verifiers: attest.Registry{attest.FormatVirtual: virtual.Verifier{}},
	}
	for request, want := range map[string]peer.Level{
		features.OfOldestPeer().Declare([]byte("PEM\n")): peer.LevelVoter,
		features.Own("0.6.0").Declare([]byte("PEM\n")):   peer.LevelNone,
		"PEM\n": peer.LevelNone,
	} {
		c := &Channels{cfg: cfg, nodes: &Nodes{cfg: cfg, state: memory.Store(t)}}
		memory.Write(c.nodes.state, func(tx *kv.Tx) {
			fixture.Check(t, tables.Nodes.Put(tx, key.ID(), tables.NodeInfo{
				Status: tables.NodeTrusted, CertificateSigningRequest: request,
				QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: evidence.Quote},
			}))
		})
		level, err := c.admitPeer(remote)
		fixture.Equal(t, level, want, request, err)
		if want == peer.LevelNone {
			fixture.Fails(t, err, "before "+features.OldestPeer)
		}
	}
}
