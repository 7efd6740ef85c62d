package recoveryplan

import (
	"context"
	"crypto/x509"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
	"concordat/node/cluster/recovery/public"
	"concordat/node/storage/snapshots"
)

// Snapshot describes one snapshot of a copy.
type Snapshot struct {
	Path     string       `json:"path"`
	Seqno    ledger.Seqno `json:"seqno"`
	Evidence ledger.Seqno `json:"evidence"`
	// Read is false if the snapshot was not read, because there is a newer usable one.
	Read   bool   `json:"read"`
	Usable bool   `json:"usable"`
	Reason string `json:"reason,omitempty"`

	proven bool // its receipt is by the service, so the transaction in the receipt was committed
	loaded *snapshots.Loaded
}

// findSnapshots reads the snapshots in the copy's folders, newest first, until one is usable.
func (c *Copy) findSnapshots(ctx context.Context, o *Options) error {
	dirs := []string{
		c.Ledger, filepath.Join(c.Ledger, "snapshots"), filepath.Join(c.Dir, "snapshots"),
	}
	if filepath.Base(c.Ledger) == "ledger" {
		dirs = append(dirs, filepath.Join(filepath.Dir(c.Ledger), "snapshots"))
	}
	paths, err := snapshots.Find(uniqueDirs(append(dirs, o.Snapshots...)), 0)
	if err != nil {
		return err
	}
	service, done := c.snapshotSigner(o), false
	for _, path := range paths {
		if err := ctx.Err(); err != nil {
			return err
		}
		name, _ := snapshot.ParseName(filepath.Base(path))
		s := &Snapshot{Path: path, Seqno: name.Seqno, Evidence: name.Evidence}
		if !done {
			s.loadAndVerify(c, service)
			done = s.Usable
		}
		c.Snapshots = append(c.Snapshots, s)
	}
	return nil
}

// snapshotSigner returns the certificate of the service that must have made the snapshots: the one
// that the operator named, or else the one in the ledger. It returns nil if neither is known.
func (c *Copy) snapshotSigner(o *Options) *x509.Certificate {
	if o.Service != nil && !keys.IsAuthority(o.Service) || c.Service == nil || c.Service.Other ||
		!c.Usable {
		return o.Service
	}
	cert, err := keys.ParseCertPEM([]byte(c.Service.Certificate))
	if err != nil {
		return nil
	}
	return cert
}

func uniqueDirs(dirs []string) (out []string) {
	seen := map[string]bool{}
	for _, d := range dirs {
		if d = filepath.Clean(d); !seen[d] {
			seen[d] = true
			out = append(out, d)
		}
	}
	return out
}

// loadAndVerify reads and checks one snapshot.
func (s *Snapshot) loadAndVerify(c *Copy, service *x509.Certificate) {
	s.Read = true
	l, err := snapshots.Load(s.Path, 0)
	if err == nil && service != nil {
		err = l.Verify(service)
		s.proven = err == nil
		if !c.SnapshotOnly && public.NeedsSnapshot(c.files, l.Name) &&
			public.VerifySnapshotEvidence(c.files, l.Name, l.Snapshot) == nil {
			err = nil // it may be of an earlier service: the ledger proves it
		}
	}
	switch {
	case err == nil && c.SnapshotOnly:
		s.Usable, s.loaded = true, l
	case l != nil && c.files != nil && public.VerifyStartSnapshot(c.files, l.Snapshot) == nil:
		l.Name.Evidence = l.Name.Seqno + 1
		s.Usable, s.loaded = true, l
	case err != nil:
		s.Reason = err.Error()
	case s.Seqno > c.Last:
		s.Reason = "it is newer than this copy of the ledger"
	case s.Seqno+1 < c.First:
		s.Reason = "the files between it and the first one of this copy are missing"
	default:
		if err := public.VerifySnapshotEvidence(c.files, l.Name, l.Snapshot); err != nil {
			s.Reason = err.Error()
			break
		}
		s.Usable, s.loaded = true, l
	}
	if !c.needsSnapshot() {
		s.loaded = nil
	}
	if l != nil && s.loaded == nil {
		l.Close()
	}
}

// newestSnapshot returns the snapshot that a recovery would start from, nil if there is none.
func (c *Copy) newestSnapshot() *Snapshot {
	for _, s := range c.Snapshots {
		if s.Usable {
			return s
		}
	}
	return nil
}

// loadTablesInto puts the tables that a survey reads into a state, and closes the file.
func (s *Snapshot) loadTablesInto(state *kv.Store) error {
	defer s.loaded.Close()
	return s.loaded.FillTables(state, func(name string) bool { return surveyTables[name] })
}
