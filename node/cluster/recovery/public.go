package recovery

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"concordat/consensus"
	"concordat/governance"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/public"
	"concordat/node/storage/snapshots"
)

// Inputs has what the node that begins a recovery knows before it reads the ledger.
type Inputs struct {
	// Previous is a certificate of the old service.
	Previous *x509.Certificate
	// The following five are for the first entry of the new service: about it and this node.
	ServiceCert, EndorsedCert string // PEM
	ServiceData               jsondoc.Opaque
	Node                      tables.NodeInfo
	Trust                     governance.Trust

	Dir      string   // the ledger directory
	Archives []string // read-only ones
	NoSync   bool
	// Snapshots are the folders of snapshots.
	Snapshots []string
	// Unattended is nil if only members may reopen the service.
	Unattended *boot.Unattended
	// InheritsSeats is for a successor that a boot begins. It adds no Trust, and starts from
	// StartSnapshot, or from the first entry if that is "".
	InheritsSeats bool
	StartSnapshot string

	// Accept returns an error if this machine could not join a service with that row about its
	// platform.
	Accept func(tables.AcceptedTCB) error
	// BelowFloor says why the configured floor for AMD's firmware refuses this machine, nil if it
	// does not. Such a machine recovers only a service whose members had admitted its firmware.
	BelowFloor error
	// OnSnapshotLoaded is called when the state came from a snapshot, which calls no hooks.
	OnSnapshotLoaded func()
	// SetCOSEIdentity is called with issuer and subject of the old service's last signature.
	SetCOSEIdentity func(issuer, subject string)
}

// PublicRecovery is the recovery on the node that begins it.
type PublicRecovery struct {
	*Recovery
	Inputs
	create recoverytx.Create
	// oldNodeCount is how many trusted nodes the old service had at its end. oldRPCAddresses has
	// their addresses for users.
	oldNodeCount    int
	oldRPCAddresses []string
	// services are those of the ledger that is recovered. leftovers is what the other files show.
	services  lineage.Lineage
	leftovers *lineage.Leftovers
	// hasSealed is boot.Candidacy.Sealed.
	hasSealed bool
}

// Begin makes this node the one that begins the recovery. It must be called first.
func (r *Recovery) Begin(s Inputs) *PublicRecovery {
	r.cert = s.ServiceCert
	if s.InheritsSeats {
		s.Trust = governance.Trust{}
	}
	return &PublicRecovery{Recovery: r, Inputs: s, create: recoverytx.Create{
		ServiceCert: s.ServiceCert, ServiceData: s.ServiceData, NodeID: r.NodeID, Node: s.Node,
		EndorsedCert: s.EndorsedCert, Trust: s.Trust, InheritsSeats: s.InheritsSeats,
	}}
}

// ReadPublic reads the public part of the ledger into the state, and makes the ledger secret for
// the entries of the new service.
func (b *PublicRecovery) ReadPublic(ctx context.Context) (*public.Result, error) {
	b.services = b.PublishLineage(b.Previous, b.Dir, b.Archives)
	res, err := b.replayPublic(ctx)
	if err != nil {
		b.awaitPeerVetoes(ctx, err)
		return nil, err
	}
	if err := b.completeLineage(ctx); err != nil {
		return nil, errors.Join(err, res.Files.Close())
	}
	last := res.Origin.Last
	if d := res.Dropped; d.Entries > 0 || d.Torn != nil {
		b.Log.Warn("recovery: the ledger continues after its last signature; that part was never committed and is left out",
			"last_signed", last.String(), "entries", d.Entries, "damage", fmt.Sprint(d.Torn))
	}
	fresh, err := secret.Generate(b.Gov.Rand)
	if err != nil {
		return nil, err
	}
	if err := b.Gov.Secrets.Add(last.Seqno+1, fresh, nil); err != nil {
		return nil, err
	}
	b.Gov.Secrets.MarkFinal()
	if err := b.inheritCOSE(); err != nil {
		return nil, err
	}
	b.EnterPublicOnly(last.Seqno)
	return res, nil
}

// replayPublic reads the public part of the ledger into the state. If there is no ledger, it takes
// that of a snapshot.
func (b *PublicRecovery) replayPublic(ctx context.Context) (*public.Result, error) {
	if err := b.makeLedgerDir(); err != nil {
		return nil, fmt.Errorf("ledger.directory: %w", err)
	}
	dir, err := chunk.OpenDir(append([]string{b.Dir}, b.Archives...)...)
	if err != nil {
		// which says what is wrong with it
		return public.Recover(ctx, b.replayConfig(prefix.Origin{}))
	}
	b.snapshotOnly, b.snapshotUnshareable = dir.Empty(), dir.Empty()
	start, err := b.startFromSnapshot(dir)
	if err != nil {
		return nil, err
	}
	if b.snapshotOnly && !start.Last.IsZero() {
		return b.continueFromSnapshot(start)
	}
	if !start.Last.IsZero() {
		b.OnSnapshotLoaded()
	}
	return public.Recover(ctx, b.replayConfig(start))
}

// makeLedgerDir makes the ledger directory if all ledger files are in read-only ones. If those have
// none either, the name of the directory may be mistyped. Then it returns an error, because a
// recovery from a snapshot alone would lose everything after the snapshot.
func (b *PublicRecovery) makeLedgerDir() error {
	main := b.Dir
	if _, err := os.Stat(main); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if archives, err := chunk.OpenDir(b.Archives...); err != nil || archives.Empty() {
		return fmt.Errorf("%s does not exist: name the folder of the ledger; if no ledger is left, make it, empty, and the recovery begins with the newest snapshot", main)
	}
	return chunk.OS.MkdirAll(main)
}

// startFromSnapshot loads the public part of the newest snapshot that the old service proves, by a
// receipt and in its ledger. This only saves time: an unusable snapshot is skipped, and without any
// the ledger is read from its first entry. If there is no ledger, the receipt is enough until the
// members' recovery shares prove the snapshot.
func (b *PublicRecovery) startFromSnapshot(dir *chunk.Dir) (prefix.Origin, error) {
	list, err := b.findSnapshots(dir)
	if err != nil {
		return prefix.Origin{}, err
	}
	for _, path := range list {
		l, err := snapshots.Load(path, 0)
		if err == nil {
			if err = b.verifySnapshot(dir, l); err != nil {
				l.Close()
			}
		}
		if err != nil {
			b.Log.Warn("recovery: a snapshot cannot be used and is skipped",
				"file", path, "err", err)
			continue
		}
		if err := l.Fill(b.state, nil); err != nil {
			l.Close()
			return prefix.Origin{}, err
		}
		b.SetStartSnapshot(l)
		b.Log.Info("recovery: starting from a snapshot", "file", path, "seqno", l.Origin.Last.Seqno)
		return l.Origin, nil
	}
	return prefix.Origin{}, nil
}

func (b *PublicRecovery) findSnapshots(dir *chunk.Dir) ([]string, error) {
	switch {
	case !b.InheritsSeats:
		return snapshots.Find(b.Snapshots, dir.Last())
	case b.StartSnapshot == "":
		return nil, nil
	}
	return []string{b.StartSnapshot}, nil
}

// verifySnapshot checks that the recovery may start from a snapshot. That of a boot may be by an
// earlier service, so only the ledger proves it. So may one that the ledger cannot do without.
func (b *PublicRecovery) verifySnapshot(dir *chunk.Dir, l *snapshots.Loaded) error {
	if b.InheritsSeats {
		return public.VerifySnapshotEvidence(dir, l.Name, l.Snapshot)
	}
	err := l.Verify(b.Previous)
	if !b.snapshotOnly && (err == nil || public.NeedsSnapshot(dir, l.Name)) {
		err = public.VerifySnapshotEvidence(dir, l.Name, l.Snapshot)
	}
	if err != nil && public.VerifyStartSnapshot(dir, l.Snapshot) == nil {
		l.Name.Evidence, b.snapshotUnshareable, err = l.Name.Seqno+1, true, nil
	}
	return err
}

// continueFromSnapshot starts the new service after a snapshot, when no ledger is left.
func (b *PublicRecovery) continueFromSnapshot(start prefix.Origin) (*public.Result, error) {
	res, err := public.RecoverFromSnapshot(b.replayConfig(start), b.state, b.NodeID)
	if err != nil {
		return nil, err
	}
	b.OnSnapshotLoaded()
	if _, known := b.Gov.Secrets.Latest(); known {
		return nil, errors.Join(public.ErrForged, res.Files.Close())
	}
	b.create.Snapshot = tables.SnapshotEvidence{
		Hash: b.startSnapshot.Load().Snapshot.Digest().Hex(), Version: start.Last.Seqno,
	}
	b.create.LostTree = merkle.MarshalTable(start.Peaks.Size(), start.Peaks,
		[]ledger.Digest{start.LastLeaf})
	b.Log.Warn("recovery: there is no ledger, and the service continues from a snapshot: everything after it is lost, with the history before it; if any copy of the ledger is left, stop this node and recover from that",
		"snapshot", start.Last.String())
	return res, nil
}

// replayConfig returns the configuration for reading the ledger after start.
func (b *PublicRecovery) replayConfig(start prefix.Origin) public.Config {
	// Files before the snapshot may be archived, lost, or not fetched yet.
	c := public.Config{
		Dir: b.Dir, Archives: b.Archives, NoSync: b.NoSync, GapsThrough: start.Last.Seqno,
	}
	if from := b.startSnapshot.Load(); from != nil {
		c.Witness = from.Snapshot.ExpectedEvidence(from.Name)
	}
	c.Start, c.State, c.Service, c.Verifier = start, b.state, b.Previous,
		&membership.Signatures{Service: b.Previous}
	c.ServiceCert = func() string {
		s, err := b.readServiceInfo()
		if err != nil {
			return ""
		}
		return s.Cert
	}
	c.Log, c.Now, c.OnProgress, c.Ready = b.Log, b.Gov.Now, b.setProgress, b.checkPlatform
	return c
}

// inheritCOSE takes over issuer and subject from the old service's last signature.
func (b *PublicRecovery) inheritCOSE() error {
	tx := b.state.Begin()
	defer tx.Release()
	row, ok := tx.Map(receipt.COSESignaturesTable).Get(tables.Z8)
	if !ok {
		return nil
	}
	message, err := receipt.ParseCOSERow(row)
	if err != nil {
		return err
	}
	last, err := cose.ParseRoot(message)
	if err != nil {
		return err
	}
	b.SetCOSEIdentity(last.Issuer, last.Subject)
	return nil
}

// StartupSeqno returns the seqno of the snapshot if there was no ledger, and 0 if there was one.
func (b *PublicRecovery) StartupSeqno(read *public.Result) ledger.Seqno {
	if b.snapshotOnly {
		return read.Origin.Last.Seqno
	}
	return 0
}

// SubmitFirstEntry sequences the first entry of the new service, after the ledger that was read.
func (b *PublicRecovery) SubmitFirstEntry(to *consensus.Replica, read *public.Result) error {
	create := &b.create
	create.Last, create.Root = read.Origin.Last, read.Root
	tx := to.Begin()
	if err := create.Write(tx); err != nil {
		tx.Release()
		return err
	}
	options := consensus.SubmitOptions{StartsChunk: true}
	if b.snapshotOnly {
		options.Claims = b.startSnapshot.Load().Snapshot.Digest() // the entry is also its evidence
	}
	id, err := to.Submit(tx, options)
	if err != nil {
		return fmt.Errorf("writing the first transaction of the recovered service: %w", err)
	}
	if id != create.ID() {
		return fmt.Errorf("the first transaction of the recovered service became %s instead of %s",
			id, create.ID())
	}
	return nil
}

// checkPlatform checks that a service could accept this machine, by the rules of the old service
// and those that this node adds. It also decides whether nodes may unseal ledger secrets in this
// recovery: only if the old service would have accepted this node.
func (b *PublicRecovery) checkPlatform() error {
	tx := b.state.Begin()
	defer tx.Release()
	for _, m := range b.Cluster.MembersAt(tx).Members {
		if m.Row.Status == tables.NodeTrusted {
			b.oldNodeCount++
			b.oldRPCAddresses = append(b.oldRPCAddresses, m.Published()...)
		}
	}
	if b.BelowFloor != nil && membership.CheckFirmware(tx, b.Claims) != nil {
		return fmt.Errorf("members had not admitted this firmware, and %w; or, if they agree, put these values into that key", b.BelowFloor)
	}
	trust := &b.create.Trust
	err := b.checkOldPolicy(tx, trust)
	b.setOrigin(err == nil)
	if err != nil && b.Sealed != nil {
		b.Log.Warn("recovery: no node unseals the ledger secret, and members submit their shares: they had not accepted what this recovery begins with", "err", err)
	}
	if err := trust.Write(tx); err != nil {
		return err
	}
	row, _, err := tables.IntelTCB.Get(tx, b.Claims.Status)
	if err != nil {
		return err
	}
	return b.Accept(row)
}

// checkOldPolicy returns an error if the old service would not have let this node join, or if more
// platforms may join now. An operator may be able to read the memory of code that was voted out, or
// of a flawed processor. The code of a virtual node is not checked, because an operator can always
// read its memory.
func (b *PublicRecovery) checkOldPolicy(tx *kv.Tx, trust *governance.Trust) error {
	for status, with := range trust.IntelTCB {
		row, ok, err := tables.IntelTCB.Get(tx, status)
		if err != nil {
			return err
		}
		if !ok || slices.ContainsFunc(with.Advisories, func(a string) bool {
			return !slices.Contains(row.Advisories, a)
		}) {
			return fmt.Errorf("attestation.intel_tcb_statuses has more of %s", status)
		}
	}
	if b.Claims.Format == attest.FormatVirtual {
		return nil
	}
	return membership.CheckPolicy(tx, b.Claims, b.SPKI)
}
