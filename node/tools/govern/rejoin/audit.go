// Package rejoin brings a member's folder to a service that is past its founding: it audits a whole
// ledger as a follower does, at a node or in a backup, and writes what the folder lacks.
//
// A ledger that fails a check gives founding.ErrRefused, follow.ErrRefused or a *DiscrepancyError.
// A node that may do better later gives a *founding.Waiting, and a mistake of the user a
// founding.RequestError or an attested.UnknownWordError.
package rejoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/governance/history/replay"
	"concordat/governance/tables"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/foreign"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/client/attested"
	"concordat/node/cluster"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/govern/founding"
)

// Audit is a follower that reads one ledger once. It works beside the organisation's follower, and
// takes that place only if it is free, after all checks have passed.
type Audit struct {
	// followerDir is the folder of the organisation's follower.
	followerDir string
	// anchor is the trusted certificate, and allow has the user's words of --allow.
	anchor []byte
	allow  []string
	// remembers: it writes a memory, which recover approve needs.
	remembers bool
	say       func(string) // tells how a long audit is doing

	// Present is the service at the end of the audited ledger, and Head its last signature.
	Present *founding.Present
	Head    *verified.Signature
	// IsOver tells that the last ReadNode left no copy that a later audit could go on with.
	IsOver bool

	progress follow.Progress
	wasWhole bool // a ReadNode has reached the end of the ledger
	// isOutdated: members have replaced the authority that was the anchor.
	isOutdated bool
	// cardFile is what members have to admit before a closed service answers.
	cardFile string
}

// defaultFollowerDir is where `init member` has the follower.
const defaultFollowerDir = "follower"

// NewAudit returns an audit for a folder, which is nil for bare keys. allow has words of --allow,
// and say tells how a long audit is doing.
func NewAudit(folder *founding.Folder, allow []string, say func(string)) *Audit {
	x := &Audit{followerDir: defaultFollowerDir, allow: allow, say: say}
	x.cardFile = founding.CardFile("NAME")
	if folder != nil {
		x.cardFile = founding.CardFile(folder.Card.Name)
		x.followerDir = cmp.Or(folder.Profile.Memory, x.followerDir)
		x.anchor, x.allow = folder.TrustedCert(), slices.Concat(allow, folder.Profile.Allow)
	}
	return x
}

// HasAnchor reports whether the folder has a certificate to trust.
func (x *Audit) HasAnchor() bool { return x.anchor != nil }

// dir has the anchor in its name, so that an interrupted audit resumes under no other one.
func (x *Audit) dir() string { return x.followerDir + "." + founding.KeyFingerprint(x.anchor) }

// run audits a source to its end. If members have replaced the trusted authority, it begins again
// with a service that this one had certified.
func (x *Audit) run(ctx context.Context, from follow.Source) error {
	if _, err := nodeevidence.NewVerifier(x.allow); err != nil {
		return err // else it would look like a fault of each node
	}
	err := x.follow(ctx, from)
	if fault, ok := errors.AsType[*follow.Fault](err); !ok || fault.Kind != follow.Foreign {
		return err
	}
	service, _ := founding.FindCertified(ctx, from, x.anchor) // the fault says more
	if service == nil {
		return err
	}
	x.Discard()
	x.anchor, x.isOutdated = service, true
	return x.follow(ctx, from)
}

func (x *Audit) follow(ctx context.Context, from follow.Source) error {
	key, err := macstore.LoadKey(x.followerDir + ".key")
	if err != nil {
		return err
	}
	scripts := replay.New()
	defer scripts.Close()
	scripts.VerifySNP(cluster.ScriptVerifier(cluster.Verifiers(attest.FormatSNP, time.Now)))
	f, err := follow.Open(ctx, follow.Options{
		Dir: x.dir(), Sources: []follow.Source{from}, ServiceCert: x.anchor, MACKey: key,
		Replay: scripts, Verify: x.verifyNode, OnTransfer: x.say,
	})
	if err != nil {
		return err
	}
	return errors.Join(x.read(ctx, f), f.Close())
}

// verifyNode accepts whatever members can list. ReadPresent holds nodes to what they have listed.
func (x *Audit) verifyNode(id string, row *tables.NodeInfo, at time.Time) (*attest.Claims, error) {
	words := append([]string{attested.AllowVirtual}, x.allow...)
	for _, status := range dcap.AcceptableStatuses() {
		words = append(words, string(status))
	}
	at = cmp.Or(at, time.Now())
	verifiers, err := attested.Policy{Allow: words, Now: func() time.Time { return at }}.Verifier()
	if err != nil {
		return nil, err
	}
	return nodeevidence.VerifyRow(verifiers, id, row)
}

func (x *Audit) read(ctx context.Context, f *follow.Follower) (err error) {
	err = f.CatchUp(ctx)
	x.progress, x.Head = f.Progress(), f.Head()
	if err != nil {
		return err
	}
	if x.Head == nil {
		return fmt.Errorf("%w: this ledger has no signature", founding.ErrRefused)
	}
	f.State(func(tx *kv.Tx) {
		x.Present, err = founding.ReadPresent(tx, x.allow, nodeevidence.NewPastVerifier)
	})
	if err != nil {
		return err
	}
	preferOwnProgram(x.Present)
	if !x.remembers {
		return nil
	}
	w, err := follow.NewWatcher(x.dir(),
		follow.WatchOptions{Interval: time.Second, AlertTimeout: time.Minute})
	if err != nil {
		return err
	}
	return w.Run(ctx, f)
}

// preferOwnProgram lets a virtual node run this program if members list it, as they do the old one
// during an upgrade and its trial.
func preferOwnProgram(p *founding.Present) {
	if !p.Code.IsOtherProgram() {
		return
	}
	if digest, err := founding.ProgramDigest(); err == nil && p.ListsProgram(digest) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("this program may join, but the nodes run or move to %.8s…: see `concordat upgrade plan`", p.Code.HostData))
		p.Code.HostData = digest
	}
}

// Adopt makes the audited copy the organisation's follower, unless there is one. It reports whether
// it did. It drops the folder's certificate unless that may be newer than the copy's.
func (x *Audit) Adopt(folder *founding.Folder) (bool, error) {
	names, _ := foreign.ReadDir(x.followerDir)
	if len(names) == 0 || x.isOutdated {
		folder.Profile.ServiceCert = ""
	}
	if len(names) > 0 {
		return false, nil
	}
	if err := os.Remove(x.followerDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, nil // it has what other programs leave, and the follower fetches its own copy
	}
	if err := os.Rename(x.dir(), x.followerDir); err != nil {
		return false, err
	}
	return true, atomicfile.SyncDir(filepath.Dir(x.followerDir))
}

// Discard removes the copy, unless it was adopted.
func (x *Audit) Discard() {
	if x.anchor != nil {
		_ = os.RemoveAll(x.dir()) // the next run would use it
	}
}
