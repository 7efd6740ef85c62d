// joinurl.go joins a service that is open already.

package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/seeds"
)

// joinInterval is the time between two attempts.
const joinInterval = 500 * time.Millisecond

// lateJoin is one run of `join URL`.
type lateJoin struct {
	app
	*audit
	*kept
	flags  *joinFlags
	urls   []string
	told   string // the fingerprint, "" for none
	files  credential.Reader
	member *client.Member
	at     *founding.Addresses

	// isAuditOver: the last audit of this run left no copy that a later run could go on with.
	isAuditOver bool
	wasWhole    bool // an audit has reached the end of the ledger
	// deadline is when join stops waiting. It moves on while the audit advances.
	deadline time.Time
}

// ParseURLs reads the addresses of nodes, separated by commas.
func ParseURLs(text string) (urls []string, err error) {
	for address := range strings.SplitSeq(text, ",") {
		address = strings.TrimSuffix(strings.TrimSpace(address), "/")
		u, err := url.Parse(address)
		if err != nil || u.Hostname() == "" || address != "https://"+u.Host {
			return nil, cmdutil.Usagef("want the addresses of nodes as https://HOST:PORT, separated by commas")
		}
		urls = append(urls, address)
	}
	return urls, nil
}

func (a app) newLateJoin(f *joinFlags, files credential.Reader,
	addresses string) (j *lateJoin, err error) {
	j = &lateJoin{app: a, flags: f, files: files}
	if j.urls, err = ParseURLs(addresses); err != nil {
		return nil, err
	}
	if j.kept, err = openKept(a.App, files, f.key); err != nil {
		return nil, err
	}
	j.audit = newAudit(a.App, j.folder, f.allow)
	if f.fingerprint != "" {
		j.told, err = cmdutil.ParseHex("--fingerprint", f.fingerprint, founding.FingerprintDigits)
	} else if j.anchor == nil && j.bare == nil {
		err = cmdutil.Usagef("anybody could answer at that address: add --fingerprint with the one that `concordat gov admit` printed, as a member told it to you")
	}
	if err != nil {
		return nil, err
	}
	if _, err := nodeevidence.NewVerifier(f.allow); err != nil {
		return nil, cmdutil.ExplainUnknownWord(err)
	}
	if j.bare != nil {
		j.at, err = f.forFolder(j.bare.Folder())
		return j, err
	}
	if j.at, err = f.forFolder(j.folder); err != nil {
		return nil, err
	}
	if j.at != nil && !j.folder.HasNode() {
		if err := j.folder.UnlockOperatorKey(); err != nil {
			return nil, err
		}
	}
	j.member, err = loadMember(j.folder.Profile, files)
	return j, err
}

func (a app) runJoinURL(ctx context.Context, f *joinFlags, files credential.Reader,
	addresses string) error {
	j, err := a.newLateJoin(f, files, addresses)
	if err != nil {
		return err
	}
	err = j.poll(ctx)
	if err != nil && !j.isAuditOver {
		return err // the next run goes on with the copy
	}
	defer j.discard()
	if err != nil {
		return err
	}
	if _, err := j.adopt(j.folder); err != nil {
		return err
	}
	if err := j.folder.Settle(j.present, j.at, j.urls); err != nil {
		return err
	}
	a.Warn(presentWarnings(j.present, j.folder.Card.Identity)...)
	return a.Print(newPresentView(j.present), j.writeText)
}

// poll asks the nodes in turn, since each may be down or behind.
func (j *lateJoin) poll(ctx context.Context) error {
	j.deadline = time.Now().Add(joinTimeout)
	var repeats cmdutil.RepeatFilter
	for {
		var last error
		for _, address := range j.urls {
			last = j.attempt(ctx, address)
			if !errors.As(last, new(*founding.Waiting)) {
				return last
			}
			if text := escape.Line(last.Error()); repeats.Passes(text, time.Now()) {
				fmt.Fprintln(j.Err, text)
			}
		}
		if !j.flags.wait && time.Now().After(j.deadline) {
			return cmdutil.NotReady(fmt.Errorf("still %v: run this command again then, or add --wait", last))
		}
		if err := retry.Sleep(ctx, joinInterval); err != nil {
			return err
		}
	}
}

// attempt verifies the service at one node, and only then signs.
func (j *lateJoin) attempt(ctx context.Context, address string) error {
	if err := j.auditNode(ctx, address); err != nil {
		return err
	}
	if err := j.checkPresent(ctx); err != nil {
		return err
	}
	if err := j.rebuild(ctx); err != nil {
		return err
	}
	if !j.present.Organisations.ByMember(j.folder.Card.MemberID()).Active {
		if err := founding.Activate(ctx, j.present, address, j.member); err != nil {
			return err
		}
	}
	return j.folder.EnsureFollowerKey(ctx, j.present, address, j.member, j.say)
}

func (j *lateJoin) auditNode(ctx context.Context, address string) error {
	waitUnlessRefused := func(err error) error {
		if errors.Is(err, founding.ErrRefused) || errors.Is(err, follow.ErrRefused) {
			return err
		}
		return &founding.Waiting{For: fmt.Sprintf("the node at %s (%v)", address, err)}
	}
	named, err := client.ServiceOf(ctx, address)
	if err != nil {
		return waitUnlessRefused(err)
	}
	if isRemoved(ctx, address, named) {
		return waitUnlessRefused(errors.New("members have removed it: name another one"))
	}
	node, err := follow.NewNode(address, named)
	if err != nil {
		return waitUnlessRefused(err)
	}
	defer node.Close()
	if claim, err := node.Claim(ctx); err != nil || !claim.Open {
		return waitUnlessRefused(cmp.Or(err, errors.New("its service is not open")))
	}
	if j.anchor == nil {
		if j.anchor, err = j.findAnchor(ctx, node); err != nil {
			return waitUnlessRefused(err)
		}
	}
	before := j.progress.Head.Seqno
	err = j.run(ctx, node)
	isCut := ctx.Err() != nil || errors.As(err, new(*follow.Fault))
	j.isAuditOver = !isCut || errors.Is(err, follow.ErrRefused) || j.progress.Head.IsZero()
	// Once the copy is whole, new transactions are no reason to wait longer for the admission.
	if j.progress.Head.Seqno > before && (isCut || !j.wasWhole) {
		j.deadline = time.Now().Add(joinTimeout)
	}
	j.wasWhole = j.wasWhole || err == nil
	if errors.As(err, new(*follow.Fault)) {
		return waitUnlessRefused(err)
	}
	return err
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
func (j *lateJoin) findAnchor(ctx context.Context, node follow.Source) ([]byte, error) {
	if j.told != "" {
		return founding.FindFingerprint(ctx, node, j.told)
	}
	cert, err := founding.FindAcknowledged(ctx, node, j.memberKeyID)
	if errors.Is(err, founding.ErrRefused) {
		err = fmt.Errorf("%w: your member never became active in the ledger at that address: check it, and add --fingerprint as a member told it to you", founding.ErrRefused)
	}
	return cert, err
}

func (j *lateJoin) identity() (founding.Identity, error) {
	if j.folder == nil {
		return j.bare.FindIdentity(j.present)
	}
	return j.folder.Card.Identity, nil
}

// rebuild makes a folder of bare keys. It comes after all checks, since the next run in a folder
// that has not joined would need a fingerprint.
func (j *lateJoin) rebuild(ctx context.Context) (err error) {
	if j.folder != nil {
		return nil
	}
	if j.folder, err = j.complete(ctx, j.present); err != nil {
		return err
	}
	j.member, err = loadMember(j.folder.Profile, j.files)
	return err
}

func (j *lateJoin) checkPresent(ctx context.Context) error {
	if j.told != "" { // the anchor may be that of the folder
		audited := &follow.Folder{Dirs: []string{filepath.Join(j.dir(), "ledger")}, Uncommitted: true}
		if _, err := founding.FindFingerprint(ctx, audited, j.told); err != nil {
			return err
		}
	}
	last := j.progress.LastDiscrepancy.String()
	if j.progress.Discrepancies > 0 && j.flags.discrepancy != last {
		return cmdutil.Refused(fmt.Errorf("the service did what its members had not decided, last in %s: ask them, and only then add --accept-discrepancy %[1]s", last))
	}
	id, err := j.identity()
	if err != nil {
		return err
	}
	if err := j.present.CheckCard(id); err != nil {
		return err
	}
	if j.at = j.flags.withSeat(j.at, j.present.SeatOf(id)); j.at == nil {
		if j.present.RunsNoNode(id) {
			return nil
		}
		return errNoAddress
	}
	if err := j.present.CheckAddresses(id, j.at); err != nil {
		return cmdutil.UsageError(err)
	}
	return nil
}

func (j *lateJoin) writeText(w io.Writer) {
	writePresent(w, j.present, j.member.ID)
	fmt.Fprintf(w, "\nthe ledger is verified up to %s, and %s is an active member\n", j.head.ID,
		j.folder.Card.Name)
	if j.at == nil {
		fmt.Fprintln(w, "\nyou run no node. For your follower, now and after every boot:\n  concordat up")
		return
	}
	writeAddresses(w, j.at)
	fmt.Fprintf(w, "\nnext, now and after every boot:\n  %s\n", bootCommands(&j.present.Code))
}
