// audit.go audits a whole ledger as a follower does, for a folder that has no follower yet.

package founding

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
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/foreign"
	"concordat/ledger/kv"
	evidence "concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/cluster"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
)

// audit is a follower that reads one ledger once. It works beside the organisation's follower, and
// takes that place only if it is free, after all checks have passed.
type audit struct {
	// followerDir is the folder of the organisation's follower.
	followerDir string
	// anchor is the trusted certificate, and allow has the user's words of --allow.
	anchor []byte
	allow  []string
	// remembers: it writes a memory, which recover approve needs.
	remembers bool
	say       func(string) // tells how a long audit is doing

	// The results of run.
	present  *founding.Present
	progress follow.Progress
	head     *follow.Signature
	// isOutdated: members have replaced the authority that was the anchor.
	isOutdated bool
}

// dir has the anchor in its name, so that an interrupted audit resumes under no other one.
func (x *audit) dir() string { return x.followerDir + "." + founding.KeyFingerprint(x.anchor) }

// run audits a source to its end. If members have replaced the trusted authority, it begins again
// with a service that this one had certified.
func (x *audit) run(ctx context.Context, from follow.Source) error {
	err := x.follow(ctx, from)
	if fault, ok := errors.AsType[*follow.Fault](err); !ok || fault.Kind != follow.Foreign {
		return err
	}
	service, _ := founding.FindCertified(ctx, from, x.anchor) // the fault says more
	if service == nil {
		return err
	}
	x.discard()
	x.anchor, x.isOutdated = service, true
	return x.follow(ctx, from)
}

func (x *audit) follow(ctx context.Context, from follow.Source) error {
	key, err := follow.LoadMACKey(x.followerDir + ".key")
	if err != nil {
		return err
	}
	scripts := replay.New()
	defer scripts.Close()
	scripts.VerifySNP(cluster.ScriptVerifier(cluster.Verifiers(evidence.FormatSNP, time.Now)))
	f, err := follow.Open(ctx, follow.Options{
		Dir: x.dir(), Sources: []follow.Source{from}, ServiceCert: x.anchor, MACKey: key,
		Replay: scripts, Verify: x.newPolicy().VerifyNode, OnTransfer: x.say,
	})
	if err != nil {
		return err
	}
	return errors.Join(x.read(ctx, f), f.Close())
}

// newPolicy accepts whatever members can list. ReadPresent holds nodes to what they have listed.
func (x *audit) newPolicy() *cmdutil.EvidenceFlags {
	words := append([]string{"virtual"}, x.allow...)
	for _, status := range dcap.AcceptableStatuses() {
		words = append(words, string(status))
	}
	policy := new(cmdutil.EvidenceFlags)
	policy.AllowByDefault(words)
	return policy
}

func (x *audit) read(ctx context.Context, f *follow.Follower) (err error) {
	err = f.CatchUp(ctx)
	x.progress, x.head = f.Progress(), f.Head()
	if err != nil {
		return err
	}
	if x.head == nil {
		return fmt.Errorf("%w: this ledger has no signature", founding.ErrRefused)
	}
	f.State(func(tx *kv.Tx) {
		x.present, err = founding.ReadPresent(tx, x.allow, nodeevidence.NewPastVerifier)
	})
	if err != nil {
		return err
	}
	preferOwnProgram(x.present)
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
	if !isOtherProgram(&p.Code) {
		return
	}
	if digest, err := programDigest(); err == nil && p.ListsProgram(digest) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("this program may join, but the nodes run or move to %.8s…: see `concordat upgrade plan`", p.Code.HostData))
		p.Code.HostData = digest
	}
}

// adopt makes the audited copy the organisation's follower, unless there is one. It reports whether
// it did. It drops the folder's certificate unless that may be newer than the copy's.
func (x *audit) adopt(folder *founding.Folder) (bool, error) {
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

// discard removes the copy, unless it was adopted.
func (x *audit) discard() {
	if x.anchor != nil {
		_ = os.RemoveAll(x.dir()) // the next run would use it
	}
}

// defaultFollowerDir is where `init member` has the follower.
const defaultFollowerDir = "follower"

func newAudit(a *cmdutil.App, folder *founding.Folder, allow []string) *audit {
	x := &audit{followerDir: defaultFollowerDir, allow: allow}
	x.say = func(text string) { fmt.Fprintln(a.Err, escape.Line(text)) }
	if folder != nil {
		x.followerDir = cmp.Or(folder.Profile.Memory, x.followerDir)
		x.anchor, x.allow = folder.TrustedCert(), slices.Concat(allow, folder.Profile.Allow)
	}
	return x
}
