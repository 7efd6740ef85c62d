// node.go audits the ledger at a node of an open service.

package rejoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/seeds"
)

// ReadNode audits the ledger at a node, from where an interrupted audit has stopped. Without an
// anchor it trusts the service with the fingerprint that a member has told, or else the one that
// the member with this key has acknowledged. It reports whether it came further in a way that is
// worth waiting for.
func (x *Audit) ReadNode(ctx context.Context,
	address, told, memberKeyID string) (hasAdvanced bool, err error) {
	waitUnlessRefused := func(err error) error {
		if errors.Is(err, founding.ErrRefused) || errors.Is(err, follow.ErrRefused) {
			return err
		}
		if client.IsRefusedAsStranger(err) {
			return &founding.Waiting{For: fmt.Sprintf("the members to accept `concordat gov admit %s`: the service at %s knows none of your keys", x.cardFile, address)}
		}
		return &founding.Waiting{For: fmt.Sprintf("the node at %s (%v)", address, err)}
	}
	named, err := client.ServiceOf(ctx, address)
	if err != nil {
		return false, waitUnlessRefused(err)
	}
	if isRemoved(ctx, address, named) {
		return false, waitUnlessRefused(errors.New("members have removed it: name another one"))
	}
	node, err := follow.NewNode(address, named)
	if err != nil {
		return false, waitUnlessRefused(err)
	}
	defer node.Close()
	if claim, err := node.Claim(ctx); err != nil || !claim.Open {
		return false, waitUnlessRefused(cmp.Or(err, errors.New("its service is not open")))
	}
	if x.anchor == nil {
		if x.anchor, err = findAnchor(ctx, node, told, memberKeyID); err != nil {
			return false, waitUnlessRefused(err)
		}
	}
	before := x.progress.Head.Seqno
	err = x.run(ctx, node)
	isCut := ctx.Err() != nil || errors.As(err, new(*follow.Fault))
	x.IsOver = !isCut || errors.Is(err, follow.ErrRefused) || x.progress.Head.IsZero()
	// Once the copy is whole, new transactions are no reason to wait longer for the admission.
	hasAdvanced = x.progress.Head.Seqno > before && (isCut || !x.wasWhole)
	x.wasWhole = x.wasWhole || err == nil
	if errors.As(err, new(*follow.Fault)) {
		err = waitUnlessRefused(err)
	}
	return hasAdvanced, err
}

func isRemoved(ctx context.Context, address string, serviceCert []byte) bool {
	c, err := client.New(client.Options{URL: address, ServiceCert: serviceCert})
	if err != nil {
		return false // the audit reports that
	}
	defer c.Close()
	return seeds.IsRemoved(ctx, c)
}

// findAnchor needs no fingerprint for a member who has signed a root of this ledger.
func findAnchor(ctx context.Context, node follow.Source, told, memberKeyID string) ([]byte, error) {
	if told != "" {
		return founding.FindFingerprint(ctx, node, told)
	}
	cert, err := founding.FindAcknowledged(ctx, node, memberKeyID)
	if errors.Is(err, founding.ErrRefused) {
		err = fmt.Errorf("%w: your member never became active in the ledger at that address: check it, and add --fingerprint as a member told it to you", founding.ErrRefused)
	}
	return cert, err
}

// DiscrepancyError means that a service did what its members had not decided.
type DiscrepancyError struct{ Last ledger.TxID }

func (e *DiscrepancyError) Error() string {
	return fmt.Sprintf("the service did what its members had not decided, last in %s: ask them, and only then add --accept-discrepancy %[1]s", e.Last)
}

// Check refuses an audited ledger that lacks the fingerprint which a member has told, unless that
// is "", or whose last discrepancy is not the accepted one.
func (x *Audit) Check(ctx context.Context, told, accepted string) error {
	if told != "" { // the anchor may be that of the folder
		audited := &follow.Folder{Dirs: []string{filepath.Join(x.dir(), "ledger")}, Uncommitted: true}
		if _, err := founding.FindFingerprint(ctx, audited, told); err != nil {
			return err
		}
	}
	last := x.progress.LastDiscrepancy
	if x.progress.Discrepancies > 0 && accepted != last.String() {
		return &DiscrepancyError{last}
	}
	return nil
}
