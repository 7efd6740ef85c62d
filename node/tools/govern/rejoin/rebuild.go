// rebuild.go makes an organisation's folder again, from its keys and a copy of the ledger.

package rejoin

import (
	"context"
	"fmt"
	"time"

	"concordat/node/tools/follow"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/shared/folderlock"
)

// Rebuild says how to rebuild the working folder.
type Rebuild struct {
	User
	// Addresses are for a node whose address differs from the ledger's.
	Addresses founding.AddressRequest
	// ServiceCert is a PEM certificate to trust, nil for what the folder or the member's key shows.
	ServiceCert []byte
	// Allow has words of --allow, and URLs addresses that the ledger lacks.
	Allow, URLs []string
	// Check, unless nil, may refuse the audited ledger. It gets the certificate of its service.
	Check func(serviceCert []byte) error
}

// Rebuilt is a folder with the service of a ledger.
type Rebuilt struct {
	*founding.Folder
	*founding.Present
	// At is nil if the folder has no node.
	At *founding.Addresses
	// SignedAt is the time of the ledger's last signature.
	SignedAt time.Time
}

// Run audits folders of ledger files, and writes what the working folder lacks. It never changes a
// follower that is there.
func (r *Rebuild) Run(ctx context.Context, ledgerDirs []string) (*Rebuilt, error) {
	// `recover start` and `recover approve` run side by side.
	unlock, err := folderlock.Await(ctx, ".")
	if err != nil {
		return nil, err
	}
	defer unlock()
	k, err := OpenKept(r.User)
	if err != nil {
		return nil, err
	}
	at, err := r.Addresses.ForFolder(k.Folder)
	if err != nil {
		return nil, err
	}
	x := NewAudit(k.Folder, r.Allow, r.Say)
	defer x.Discard()
	if err := r.auditCopy(ctx, x, ledgerDirs, k.MemberKeyID); err != nil {
		return nil, err
	}
	folder, err := k.Complete(ctx, x.Present)
	if err != nil {
		return nil, err
	}
	isNew, err := x.Adopt(folder)
	if err != nil {
		return nil, err
	}
	at = r.Addresses.WithSeat(at, x.Present.SeatOf(folder.Card.Identity))
	r.describeCopy(x, folder.Card.Identity, isNew && !memdir.IsRemote(folder.FollowerDir()))
	return &Rebuilt{folder, x.Present, at, x.Head.Time}, folder.Settle(x.Present, at, r.URLs)
}

func (r *Rebuild) auditCopy(ctx context.Context, x *Audit, dirs []string,
	memberKeyID string) (err error) {
	files := &follow.Folder{Dirs: dirs, Uncommitted: true}
	if r.ServiceCert != nil {
		x.anchor = r.ServiceCert
	} else if x.anchor == nil {
		x.anchor, err = founding.FindAcknowledged(ctx, files, memberKeyID)
	}
	if err != nil {
		return err
	}
	x.Discard() // an interrupted run may have read another copy
	x.remembers = true
	if err := x.run(ctx, files); err != nil {
		return fmt.Errorf("%w; `concordat recover plan` says what this copy still allows", err)
	}
	if !x.Present.IsOpen {
		return fmt.Errorf("%w: this ledger ends at %s, before its service opened: take a newer backup", founding.ErrRefused, x.Head.ID)
	}
	if r.Check == nil {
		return nil
	}
	return r.Check(x.Head.Service)
}

func (r *Rebuild) describeCopy(x *Audit, id founding.Identity, isFollowerNew bool) {
	r.Say(fmt.Sprintf("the backup is of your service, %s, and ends at %s, signed at %s",
		founding.KeyFingerprint(x.Present.Trusted()), x.Head.ID,
		x.Head.Time.UTC().Format(time.RFC3339)))
	if isFollowerNew {
		r.Warn("your follower begins again from this backup, so it cannot tell what came later: ask the other members whether they have a newer copy")
	}
	if x.progress.Discrepancies > 0 {
		r.Warn(fmt.Sprintf("the service did what its members had not decided, last in %s", x.progress.LastDiscrepancy))
	}
	if !x.Present.IsInRule(id) {
		r.Warn("the rule for dead nodes does not name operator_cert.pem: after the opening, members add it with `concordat gov new set_node_replacement --with`")
	}
	if !x.Present.Organisations.ByMember(id.MemberID()).Recorded {
		r.Warn("this ledger has no record of your organisation: members have to accept node/join_proposal.json of each node that comes back")
	}
}
