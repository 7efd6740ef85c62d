package follow

import (
	"bytes"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/approval"
	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keyring"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/secret"
	"concordat/ledger/witness"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/macstore"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

const listedHost = "1111111111111111111111111111111111111111111111111111111111111111"

// nodeEncryptionKey is that of each node, because making keys takes long.
var nodeEncryptionKey = sync.OnceValues(func() ([]byte, error) {
	key, err := keys.GenerateEncryptionKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	return key.PublicPEM()
})

// ruledService is a service of one node whose members let their followers approve recoveries. It
// writes its ledger in memory, and is a source.
type ruledService struct {
	testing.TB
	*notary.Identity
	members  []*client.Member
	first    []byte // the certificate of the first service
	replayer history.Replayer

	mu          sync.Mutex
	store       *kv.Store
	entries     [][]byte
	last, began ledger.TxID
	signedRoot  ledger.Digest
	tree, peaks merkle.Frontier // over everything, and before the last signature
	leaves      []ledger.Digest // after peaks
	isOpen      bool

	// What it shows as a node.
	hasPrimary, notReady bool
	speaker, speaksOf    string // the node that answers, and its service if that is another
	keyringNodes         []keyring.NodeStatus
	posts                int
	interfaces           map[string]jsondoc.Opaque
}

func foundRuledService(t testing.TB) *ruledService {
	s := &ruledService{
		TB: t, Identity: notary.NewIdentity(t), store: kv.NewMemory(), tree: merkle.New(),
		leaves: []ledger.Digest{{}}, last: ledger.TxID{View: 2}, began: governance.GenesisID,
		isOpen: true,
	}
	t.Cleanup(func() { _ = s.store.Close() })
	s.first, s.replayer = s.ServiceCert, newReplayer(t)
	g := governance.Genesis{
		Constitution: constitution.Default(), ServiceCert: string(s.ServiceCert),
		NodeID: s.Node.ID(), Node: s.nodeRow(listedHost), EndorsedCert: string(s.NodeCert),
		Trust: governance.Trust{
			VirtualMeasurement: tables.VirtualMeasurement, VirtualHostData: listedHost,
		},
	}
	for range 3 {
		key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "member",
			keys.ValidForDays(time.Now(), 365))
		fixture.Check(t, err)
		s.members = append(s.members,
			fixture.Must(client.NewMember(cert, fixture.Must(key.PEM())(t)))(t))
		g.Members = append(g.Members, governance.FoundingMember{CertPEM: string(cert)})
	}
	s.commit(func(tx *kv.Tx) error {
		err := errors.Join(g.Write(tx), tables.ApprovingRecoveries.Put(tx, tables.ApprovalRule{}))
		for _, m := range s.members {
			err = errors.Join(err, tables.Members.Put(tx, m.ID, tables.MemberInfo{
				Status: tables.MemberActive,
			}))
		}
		return errors.Join(err, markOpen(tx))
	})
	return s
}

func markOpen(tx *kv.Tx) error {
	info, _, err := tables.Service.Get(tx)
	info.Status = tables.ServiceOpen
	return errors.Join(err, tables.Service.Put(tx, info))
}

// nodeRow returns the row of the node. Its quote is its host data, as verifyTestEvidence reads it.
func (s *ruledService) nodeRow(hostData string) tables.NodeInfo {
	return tables.NodeInfo{
		Status:              tables.NodeTrusted,
		EncryptionPubKey:    string(fixture.Must(nodeEncryptionKey())(s)),
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"127.0.0.1:9000"}`),
		RPCInterfaces:       s.interfaces,
		QuoteInfo: tables.QuoteInfo{
			Format: tables.QuoteVirtual, Quote: []byte(hostData), Endorsements: s.Node.SPKI(),
		},
	}
}

func verifyTestEvidence(_ string, row *tables.NodeInfo, _ time.Time) (*attest.Claims, error) {
	c := &attest.Claims{
		Format: attest.FormatVirtual, Measurement: tables.VirtualMeasurement,
		HostData: string(row.QuoteInfo.Quote),
	}
	bound := attest.BindKey(row.QuoteInfo.Endorsements)
	copy(c.ReportData[:], bound[:])
	return c, nil
}

func (s *ruledService) appendEntry(ws ledger.WriteSet) {
	s.last.Seqno++
	raw, _, leaf, err := ledger.AppendEntry(nil, s.last, 0, ledger.Digest{}, ws, s.Secret)
	fixture.Check(s, err)
	s.store.Apply(s.last, ws)
	s.tree.Append(leaf)
	s.entries, s.leaves = append(s.entries, raw), append(s.leaves, leaf)
}

// commit appends a transaction and a signature.
func (s *ruledService) commit(write func(*kv.Tx) error) *ruledService {
	s.mu.Lock()
	defer s.mu.Unlock()
	tx := s.store.Begin()
	defer tx.Release()
	fixture.Check(s, write(tx))
	s.appendEntry(tx.WriteSet())
	before := s.tree
	s.signedRoot = s.tree.Root()
	rows := s.Sign(s, ledger.TxID{View: s.last.View, Seqno: s.last.Seqno + 1}, s.signedRoot,
		merkle.MarshalTable(s.peaks.Size(), s.peaks, s.leaves))
	s.peaks, s.leaves = before, nil
	s.appendEntry(rows)
	return s
}

func (s *ruledService) write() *ruledService {
	return s.commit(func(tx *kv.Tx) error {
		tx.Map("public:notes").Put([]byte("k"), []byte(rand.Text()))
		return nil
	})
}

// recovered returns a successor of the service as it is now.
func (s *ruledService) recovered() *ruledService { return s.recoveredOn(listedHost) }

func (s *ruledService) recoveredOn(hostData string) *ruledService {
	next := &ruledService{
		TB: s.TB, Identity: notary.NewIdentity(s), members: s.members, first: s.first,
		replayer: s.replayer, interfaces: s.interfaces,
		store: kv.NewMemory(), entries: slices.Clone(s.entries), tree: s.tree, peaks: s.peaks,
		leaves: slices.Clone(s.leaves), began: recoverytx.FirstTxIDAfter(s.last),
	}
	s.Cleanup(func() { _ = next.store.Close() })
	for _, raw := range s.entries {
		e := fixture.Must(ledger.ParseEntry(raw))(s)
		next.store.Apply(e.ID(), e.Public.Writes)
	}
	next.last, next.speaker = ledger.TxID{
		View: next.began.View, Seqno: s.last.Seqno,
	}, next.Node.ID()
	create := recoverytx.Create{
		ServiceCert: string(next.ServiceCert), NodeID: next.Node.ID(), Node: next.nodeRow(hostData),
		EndorsedCert: string(next.NodeCert), Last: s.last, Root: s.signedRoot, InheritsSeats: true,
	}
	return next.commit(create.Write)
}

// open writes what a primary does when it has the approvals. These members add theirs first.
func (s *ruledService) open(by ...int) *ruledService {
	for _, i := range by {
		seal, err := s.members[i].Seal(s.Context(), cose.TypeApproval, s.tally().Expected.Marshal())
		fixture.Check(s, err)
		fixture.Check(s, s.sendApproval(s.Context(), "", s.members[i].ID, seal.Message))
	}
	s.commit(func(tx *kv.Tx) error {
		info, _, err := tables.Service.Get(tx)
		tx.Map(tables.ApprovalsTable).Clear()
		old := []secret.Link{{Start: 1, Secret: s.Secret}}
		return errors.Join(err, recoverytx.DistributeSecrets(tx, old, rand.Reader),
			governance.AwaitRecovery(tx, info, tables.RecoveryTypeLocalUnsealing))
	})
	return s.commit(func(tx *kv.Tx) error {
		s.isOpen = true
		return markOpen(tx)
	})
}

func (s *ruledService) tally() *approval.Tally {
	tx := s.store.Begin()
	defer tx.Release()
	tally := fixture.Must(approval.Count(tx))(s)
	return &tally
}

// followerOptions are those of a follower with a new folder and the first certificate.
func (s *ruledService) followerOptions() Options {
	return Options{
		Dir: filepath.Join(s.TempDir(), "copy"), ServiceCert: s.first, Replay: s.replayer,
		MACKey: bytes.Repeat([]byte("k"), macstore.MinKeyBytes), FS: &faultyDisk{FS: chunk.OS},
		Verify: verifyTestEvidence,
	}
}

func (s *ruledService) String() string { return "node " + s.Node.ID()[:8] }

func (s *ruledService) Claim(context.Context) (Claim, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Claim{Commit: s.last, Service: s.ServiceCert, Began: s.began, Open: s.isOpen}, nil
}

func (s *ruledService) Entries(_ context.Context, from ledger.Seqno, _ int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Join(s.entries[min(from-1, s.last.Seqno):], nil), nil
}

func (s *ruledService) fetchApprovals(context.Context,
	string) (*witness.ApprovalStatus, []string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isOpen {
		return nil, nil, errors.New("the service is not Recovering")
	}
	status := s.tally().Status(approval.Primary{
		Committed: s.last.Seqno, KnowsOrigin: !s.notReady, Leads: true, Unseals: true,
	}, func(id string) string { return id })
	if s.speaksOf != "" {
		status.Approval.Service = s.speaksOf
	}
	return &status, []string{s.speaker}, nil
}

func (s *ruledService) sendApproval(_ context.Context, _, member string, message []byte) error {
	s.commit(func(tx *kv.Tx) error {
		s.posts++
		return tables.Approvals.Put(tx, member, message)
	})
	return nil
}

func (s *ruledService) ProbePrimary(context.Context) *running.Service {
	if !s.hasPrimary {
		return nil
	}
	return &running.Service{ID: s.Service.ID()}
}

// listHost lists code without a vote.
func listHost(hostData string) func(*kv.Tx) error {
	return (&governance.Trust{VirtualHostData: hostData}).Write
}
