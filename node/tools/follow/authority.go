// authority.go keeps the organisation's certificate of the authority current.

package follow

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// overlapMargin is how long a file keeps the former authority after an overlap, since the clocks of
// nodes may be behind.
const overlapMargin = time.Minute

// recordAuthority notes the authority in the history's tables, if it is a new one. ev is the event
// that wrote it, nil if that is not known.
func (v *verifier) recordAuthority(ev *history.Event) {
	tx := v.history.Begin()
	defer tx.Release()
	row, _, _ := tables.Authority.Get(tx) // the audit reports a bad row
	// An earlier decision that was not run may have chosen the members who voted.
	isVoted := ev != nil && (ev.Replayed || v.IsSuccessorVoted) && len(ev.Discrepancies) == 0 &&
		v.history.Summary().NotRun == 0
	if ev != nil {
		v.IsSuccessorVoted = isVoted && row.IsSuccessorDue
	}
	id := verified.KeyID([]byte(row.Cert))
	if id == "" || slices.Contains(v.Authorities, id) {
		return
	}
	v.Authorities, v.VotedAuthority = append(slices.Clip(v.Authorities), id), ""
	v.VotedOverlap = nil
	if isVoted {
		v.VotedAuthority, v.VotedOverlap = row.Cert, row.Former
	}
	v.trustChanged = true
}

func (k *rootWriter) updateAuthorityFiles() error {
	now := time.Now()
	k.replaceRecoveredService(now)
	return cmp.Or(k.updateAuthorityFile(k.opts.AuthorityFile, now),
		k.updateAuthorityFile(k.opts.NodeAuthorityFile, now))
}

// replaceRecoveredService gives the authority to a node whose file names a service that has since
// been recovered. Such a node was off, and may never have seen the authority.
func (k *rootWriter) replaceRecoveredService(now time.Time) {
	v, path := k.follower.view.Load(), k.opts.NodeAuthorityFile
	if path == "" || len(v.Services) < 2 || v.VotedAuthority == "" || v.Goal != nil ||
		!k.isServiceOpen(v.Signed) {
		return
	}
	old, err := jsonfile.ReadUpTo(path, witness.MaxFile)
	if err != nil || !slices.ContainsFunc(v.Services[:len(v.Services)-1],
		func(s serviceIdentity) bool { return s.KeyID == verified.KeyID(old) }) {
		return
	}
	voted := tables.AuthorityCerts{Cert: v.VotedAuthority, Former: v.VotedOverlap}
	_ = memdir.RewriteFile(path, voted.Trusted(now)) // if the node needs it, `status` says so
}

// updateAuthorityFile brings a file of authorities up to date with the votes in the copy.
func (k *rootWriter) updateAuthorityFile(path string, now time.Time) error {
	v := k.follower.view.Load()
	if path == "" || v.VotedAuthority == "" || v.Goal != nil {
		return nil
	}
	old, err := jsonfile.ReadUpTo(path, witness.MaxFile)
	if err != nil {
		return nil
	}
	next := v.dueAuthorities(old, now)
	if next == "" {
		return nil
	}
	// after a loss of power, the new authority must find itself in the copy
	if err := k.follower.syncCopy(); err != nil {
		return err
	}
	if err := memdir.ReplaceAuthorities(path, old, next); err != nil {
		return fmt.Errorf("members have replaced it, and %s is not up to date: %w: let the follower write there", path, err)
	}
	k.follower.opts.Log.Warn("members have replaced the certificate authority: give the new file to your clients",
		"file", path)
	return nil
}

// dueAuthorities returns what should replace a file, or "". That is a file with only replaced
// authorities, or with the two of an overlap that is over. Any other content stays, such as a newer
// authority than the copy has.
func (s *resumeState) dueAuthorities(file []byte, now time.Time) string {
	var ids []string
	for _, cert := range keys.SplitCertsPEM(file) {
		ids = append(ids, verified.KeyID(cert))
	}
	isUnknown := func(id string) bool { return !slices.Contains(s.Authorities, id) }
	if slices.ContainsFunc(ids, isUnknown) || bytes.Count(file, []byte("-----BEGIN")) != len(ids) {
		return ""
	}
	voted := tables.AuthorityCerts{Cert: s.VotedAuthority, Former: s.VotedOverlap}
	now = now.Add(-overlapMargin)
	hasEnded := voted.Former != nil && voted.Overlap(now) == nil
	if !slices.Contains(ids, verified.KeyID([]byte(voted.Cert))) ||
		hasEnded && slices.Contains(ids, verified.KeyID([]byte(voted.Former.Cert))) {
		return voted.Trusted(now)
	}
	return ""
}
