package recoveryplan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/public"
	"concordat/node/storage/snapshots"
	"concordat/node/tools/recover/backup"
)

// Copy describes one copy of the ledger.
type Copy struct {
	Dir    string `json:"dir"`    // the folder that the operator named
	Ledger string `json:"ledger"` // the folder with the chunks
	// Usable is true if a recovery would begin. Otherwise Reason says why not. If a file is the
	// reason, File and Offset name the position.
	Usable bool   `json:"usable"`
	Reason string `json:"reason,omitempty"`
	File   string `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	// Damage is the first fault of a usable copy. It is before the snapshot at which a recovery
	// begins. File and Offset name its position.
	Damage string `json:"damage,omitempty"`

	// HasTail is true for a backup whose newest entries are not in Ledger. TailFault says why those
	// cannot be read.
	HasTail   bool   `json:"has_tail,omitempty"`
	TailFault string `json:"tail_fault,omitempty"`

	Files int          `json:"files"`
	Bytes int64        `json:"bytes"`
	First ledger.Seqno `json:"first"`
	Last  ledger.Seqno `json:"last"`
	// Committed is the last seqno that is committed according to the names of the files.
	Committed ledger.Seqno `json:"committed_files_to"`
	// LastSigned is the last transaction that a recovery keeps. In a copy that is not usable, it is
	// the last good signature. Root is the signed root there.
	LastSigned ledger.TxID   `json:"-"`
	Root       ledger.Digest `json:"-"`
	// Dropped is the number of entries after LastSigned. Torn is the position of an entry that was
	// cut off.
	Dropped uint64 `json:"dropped"`
	Torn    string `json:"torn,omitempty"`
	// Unfinished has the files of a recovery that did not end. The next recovery sets them aside.
	Unfinished []string `json:"unfinished,omitempty"`

	Relation Relation `json:"relation"`
	// Missing is how many more transactions the best copy has.
	Missing    uint64      `json:"missing,omitempty"`
	Divergence *Divergence `json:"divergence,omitempty"`
	// Repair says which file to take from which other copy.
	Repair string `json:"repair,omitempty"`

	// NodeSigned is true if the last signature is by a node alone, and not by the service itself.
	// OwnSigned is the last signature by the service, zero for none.
	NodeSigned bool        `json:"signed_by_node_alone,omitempty"`
	OwnSigned  ledger.TxID `json:"-"`

	Service   *Service    `json:"service,omitempty"`
	Shares    *Shares     `json:"shares,omitempty"`
	Snapshots []*Snapshot `json:"snapshots"`
	Models    []Model     `json:"models,omitempty"`
	Keyring   *Keyring    `json:"keyring,omitempty"`

	// SnapshotOnly is true if there is no ledger. A recovery then goes on after the newest
	// snapshot.
	SnapshotOnly bool `json:"snapshot_alone,omitempty"`

	// Services are those of the ledger. Leftovers is what the other files in its folder show.
	Services  lineage.Lineage   `json:"-"`
	Leftovers lineage.Leftovers `json:"-"`

	// dirs are the folders of files, as for chunk.OpenDir.
	dirs  []string
	files *chunk.Dir
	// goodTo is the last signature before the first fault.
	goodTo ledger.Seqno
}

func surveyCopy(ctx context.Context, dir string, o *Options, scratch *scratchDir) (*Copy, error) {
	c, err := openCopy(ctx, dir, o.Archives, scratch)
	if err != nil {
		return nil, err
	}
	steps := []func(context.Context, *Options) error{c.dryRunRecovery, c.findSnapshots}
	if c.needsSnapshot() {
		steps[0], steps[1] = steps[1], steps[0]
	}
	for _, step := range steps {
		if err := step(ctx, o); err != nil {
			return nil, err
		}
	}
	c.goodTo = c.LastSigned.Seqno
	if err := c.skipDamage(ctx, o); err != nil {
		return nil, err
	}
	return c, c.traceServices(ctx)
}

// skipDamage reads a damaged copy again from its newest snapshot, as a recovery would.
func (c *Copy) skipDamage(ctx context.Context, o *Options) error {
	if c.Usable || c.File == "" || c.needsSnapshot() {
		return nil
	}
	again := *c
	again.Damage, again.Reason, again.Service, again.Models = c.Reason, "", nil, nil
	again.Snapshots = []*Snapshot{}
	if err := again.findSnapshots(ctx, o); err != nil || again.newestSnapshot() == nil {
		return err
	}
	err := again.dryRunRecovery(ctx, o)
	if again.Usable {
		*c = again
	}
	return err
}

// traceServices finds the services in the files of a copy, as a node that recovers it does.
func (c *Copy) traceServices(ctx context.Context) error {
	c.Services = lineage.ReadLedger(c.files)
	left, err := lineage.ScanLeftovers(ctx, c.dirs[0], c.files)
	c.Leftovers = *left
	if s := c.Service; s != nil && (c.Usable || s.Recoveries >= c.Services.Newest().Generation) {
		c.Leftovers.Add(c.Services.Newest(), c.Ledger)
		c.Services = c.Services.With(lineage.Service{Generation: s.Recoveries, Key: s.KeyID})
	}
	return err
}

// findLedgerDir returns the folder with the chunks: dir itself, or its subfolder "ledger", as in a
// node's folder. If there are no chunks, a folder with a snapshot is enough.
func findLedgerDir(dir string) (string, error) {
	if backup.IsBackupDir(dir) {
		return filepath.Join(dir, "ledger"), nil
	}
	for _, d := range []string{dir, filepath.Join(dir, "ledger")} {
		names, err := os.ReadDir(d)
		if err != nil && (d == dir || !errors.Is(err, os.ErrNotExist)) {
			return "", err
		}
		for _, e := range names {
			if _, ok := chunk.ParseName(e.Name()); ok {
				return filepath.Clean(d), nil
			}
		}
	}
	if list, err := snapshots.Find([]string{dir, filepath.Join(dir, "snapshots")}, 0); err == nil &&
		len(list) > 0 {
		return filepath.Clean(dir), nil
	}
	return "", fmt.Errorf("%s holds no ledger files: name a folder with files ledger_…, or a node's folder", dir)
}

// listFiles reads the names and sizes of the files.
func (c *Copy) listFiles() (err error) {
	if c.files, err = chunk.OpenDir(c.dirs...); err != nil {
		return err
	}
	for _, i := range c.files.Chunks() {
		c.Files++
		c.Bytes += i.Size
		if i.Committed {
			c.Committed = i.Last
		}
	}
	c.First, c.Last, c.SnapshotOnly = c.files.First(), c.files.Last(), c.files.Empty()
	names, err := os.ReadDir(c.dirs[0])
	for _, e := range names {
		if n, ok := chunk.ParseName(e.Name()); ok && n.Recovery && !n.Ignored {
			c.Unfinished = append(c.Unfinished, e.Name())
		}
	}
	return err
}

// dryRunRecovery reads the copy with the code of a real recovery.
func (c *Copy) dryRunRecovery(ctx context.Context, o *Options) error {
	state := kv.NewMemory()
	defer state.Close()
	conf := public.Config{
		Dir: c.dirs[0], Archives: c.dirs[1:], State: filteredState{state, c}, Service: o.Service,
		Log: o.Log, Now: o.Now,
		ServiceCert: func() string { return readServiceCert(state) },
		Verifier:    signatureVerifier{state, o, c},
	}
	if keys.IsAuthority(o.Service) {
		conf.Service = nil // the verifier takes only a certified one
	}
	if c.needsSnapshot() {
		s := c.newestSnapshot()
		if s != nil && c.SnapshotOnly {
			return c.describeSnapshotOnly(s, state, o)
		}
		if s != nil {
			conf.Start, conf.Witness = s.loaded.Origin,
				s.loaded.Snapshot.ExpectedEvidence(s.loaded.Name)
			if err := s.loadTablesInto(state); err != nil {
				return err
			}
		}
	}
	if o.Progress != nil {
		conf.OnProgress = func(done, target ledger.Seqno) { o.Progress(c.Ledger, done, target) }
	}
	res, err := public.Check(ctx, conf)
	if err != nil && !errors.Is(err, public.ErrUnusable) {
		return err
	}
	c.Usable = err == nil
	c.setFailureReason(err)
	if res == nil || res.Origin.Last.IsZero() {
		return nil
	}
	c.LastSigned, c.Root, c.Dropped = res.Origin.Last, res.Root, res.Dropped.Entries
	if t := res.Dropped.Torn; t != nil && c.Usable {
		c.Torn = fmt.Sprintf("%s, offset %d", t.File, t.Offset)
	}
	if err := c.describeService(state, o); err != nil {
		return err
	}
	if c.IsForeign() && (c.File != "" || c.LastSigned.Seqno < c.Committed) {
		c.Service.Other = false // only its end tells whose a ledger is
	}
	if c.IsForeign() {
		c.Reason = "it is of another service than the certificate given, or ends before the recovery that began that one: ca_cert.pem fits all copies of a service"
	}
	return nil
}

// describeSnapshotOnly describes the snapshot after which a recovery without a ledger goes on.
func (c *Copy) describeSnapshotOnly(s *Snapshot, state *kv.Store, o *Options) error {
	if err := s.loadTablesInto(state); err != nil {
		return err
	}
	begin := &s.loaded.Origin
	c.Usable, c.LastSigned, c.Root = true, begin.Last, begin.Peaks.Root()
	return c.describeService(state, o)
}

// IsForeign reports whether the copy is the ledger of another service than the operator named.
func (c *Copy) IsForeign() bool { return !c.Usable && c.Service != nil && c.Service.Other }

// setFailureReason sets the reason why a copy is not usable, without the words that begin all such
// errors.
func (c *Copy) setFailureReason(err error) {
	if err == nil {
		return
	}
	c.Reason = strings.TrimPrefix(err.Error(), public.ErrUnusable.Error()+": ")
	if at, ok := errors.AsType[*chunk.Error](err); ok {
		c.File, c.Offset = at.File, at.Offset
	}
	if c.HasTail && filepath.Dir(c.File) == c.dirs[0] {
		c.Reason = strings.ReplaceAll(c.Reason, c.dirs[0], c.tailPath()) +
			"; `concordat backup restore` writes a folder with all that is left"
		c.File = c.tailPath()
	}
}

// needsSnapshot reports whether the copy cannot be read from the first transaction on.
func (c *Copy) needsSnapshot() bool { return c.First > 1 || c.SnapshotOnly || c.Damage != "" }

// hasSignedTx reports whether a transaction is in the signed part of the copy.
func (c *Copy) hasSignedTx(id ledger.TxID) bool {
	if id.Seqno > c.LastSigned.Seqno {
		return false
	}
	raw, err := c.files.ReadEntry(id.Seqno)
	if err != nil {
		return c.needsSnapshot() // it is before the snapshot, and may be in an archive elsewhere
	}
	e, err := ledger.ParseEntry(raw)
	return err == nil && e.ID() == id
}

// filteredState is a state that keeps only the tables that a survey reads, so that the tables of an
// application need no memory.
type filteredState struct {
	*kv.Store
	copy *Copy
}

var surveyTables = map[string]bool{
	tables.ServiceInfoTable: true, tables.ServiceConfigTable: true, tables.MembersInfo: true,
	tables.MembersEncryption: true, tables.ModelsTable: true, keyring.PublicTable: true,
	tables.MembersCerts: true, tables.RecoverySharesTable: true, tables.AuthorityTable: true,
}

// Apply implements recovery.State.
func (f filteredState) Apply(id ledger.TxID, ws ledger.WriteSet) {
	var filtered ledger.WriteSet
	if _, ok := ws.Single(receipt.COSESignaturesTable); ok {
		f.copy.OwnSigned = id
	}
	if _, ok := ws.Map(tables.PreviousServiceIdentityTable); ok {
		f.copy.OwnSigned = ledger.TxID{} // a new service begins here
	}
	for _, m := range ws {
		if surveyTables[m.Name] &&
			(m.Name != keyring.PublicTable || slices.ContainsFunc(m.Writes, isKeyringRow)) {
			filtered = append(filtered, m)
		}
	}
	f.Store.Apply(id, filtered)
}

// readServiceCert returns the service's certificate in a state.
func readServiceCert(state *kv.Store) string {
	tx := state.Begin()
	defer tx.Release()
	s, _, err := tables.Service.Get(tx)
	if err != nil {
		return ""
	}
	return s.Cert
}

// signatureVerifier checks the last signature with the certificate that the operator named, or else
// with the one in the ledger.
type signatureVerifier struct {
	state *kv.Store
	o     *Options
	copy  *Copy
}

// VerifyPast implements recovery.Verifier.
func (v signatureVerifier) VerifyPast(id ledger.TxID, root ledger.Digest,
	writes ledger.WriteSet) error {
	cert, err := v.o.namedService(v.state)
	if err != nil {
		return err
	}
	if cert == nil {
		if cert, err = keys.ParseCertPEM([]byte(readServiceCert(v.state))); err != nil {
			return err
		}
	}
	_, own := writes.Single(receipt.COSESignaturesTable) // as the verifier below reads it
	v.copy.NodeSigned = !own
	return (&membership.Signatures{Service: cert}).VerifyPast(id, root, writes)
}
