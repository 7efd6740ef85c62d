// joinurl.go joins a service that is open already.

package founding

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/rejoin"
)

// joinInterval is the time between two attempts.
const joinInterval = 500 * time.Millisecond

// lateJoin is one run of `join URL`.
type lateJoin struct {
	app
	*rejoin.Audit
	*rejoin.Kept
	flags  *joinFlags
	urls   []string
	told   string // the fingerprint, "" for none
	files  credential.Reader
	member *client.Member
	at     *founding.Addresses

	// deadline is when join stops waiting. It moves on while the audit advances.
	deadline time.Time
}

func (a app) newLateJoin(f *joinFlags, files credential.Reader,
	addresses string) (j *lateJoin, err error) {
	j = &lateJoin{app: a, flags: f, files: files}
	if j.urls, err = founding.ParseURLs(addresses); err != nil {
		return nil, err
	}
	user, err := a.FolderUser(files, f.key)
	if err != nil {
		return nil, err
	}
	if j.Kept, err = rejoin.OpenKept(user); err != nil {
		return nil, err
	}
	j.Audit = rejoin.NewAudit(j.Folder, f.allow, a.Say)
	if f.fingerprint != "" {
		j.told, err = cmdutil.ParseHex("--fingerprint", f.fingerprint, founding.FingerprintDigits)
	} else if !j.HasAnchor() && j.Bare == nil {
		err = cmdutil.Usagef("anybody could answer at that address: add --fingerprint with the one that `concordat gov admit` printed, as a member told it to you")
	}
	if err != nil {
		return nil, err
	}
	if _, err := nodeevidence.NewVerifier(f.allow); err != nil {
		return nil, cmdutil.ExplainUnknownWord(err)
	}
	if j.Bare != nil {
		j.at, err = f.ForFolder(j.Bare.Folder())
		return j, err
	}
	if j.at, err = f.ForFolder(j.Folder); err != nil {
		return nil, err
	}
	if j.at != nil && !j.Folder.HasNode() {
		if err := j.Folder.UnlockOperatorKey(); err != nil {
			return nil, err
		}
	}
	j.member, err = cmdutil.LoadProfileMember(j.Folder.Profile, files)
	return j, err
}

func (a app) runJoinURL(ctx context.Context, f *joinFlags, files credential.Reader,
	addresses string) error {
	j, err := a.newLateJoin(f, files, addresses)
	if err != nil {
		return err
	}
	err = j.poll(ctx)
	if err != nil && !j.IsOver {
		return err // the next run goes on with the copy
	}
	defer j.Discard()
	if err != nil {
		return err
	}
	if _, err := j.Adopt(j.Folder); err != nil {
		return err
	}
	if err := j.Folder.Settle(j.Present, j.at, j.urls); err != nil {
		return err
	}
	a.Warn(presentWarnings(j.Present, j.Folder.Card.Identity)...)
	return a.Print(newPresentView(j.Present), j.writeText)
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
	hasAdvanced, err := j.ReadNode(ctx, address, j.told, j.MemberKeyID)
	if hasAdvanced {
		j.deadline = time.Now().Add(joinTimeout)
	}
	if err != nil {
		return err
	}
	if err := j.checkPresent(ctx); err != nil {
		return err
	}
	// An organisation that is active has accepted the platform before.
	id, _ := j.identity() // checkPresent has found it
	err = j.flags.checkPlatform(&j.Present.Code, j.at, strings.TrimPrefix(address, "https://"))
	if err != nil && !j.Present.Organisations.ByMember(id.MemberID()).Active {
		return err
	}
	if err := j.rebuild(ctx); err != nil {
		return err
	}
	if !j.Present.Organisations.ByMember(j.Folder.Card.MemberID()).Active {
		if err := founding.Activate(ctx, j.Present, address, j.member); err != nil {
			return err
		}
	}
	return j.Folder.EnsureFollowerKey(ctx, j.Present, address, j.member, j.Say)
}

func (j *lateJoin) identity() (founding.Identity, error) {
	if j.Folder == nil {
		return j.Bare.FindIdentity(j.Present)
	}
	return j.Folder.Card.Identity, nil
}

// rebuild makes a folder of bare keys. It comes after all checks, since the next run in a folder
// that has not joined would need a fingerprint.
func (j *lateJoin) rebuild(ctx context.Context) (err error) {
	if j.Folder != nil {
		return nil
	}
	if j.Folder, err = j.Complete(ctx, j.Present); err != nil {
		return err
	}
	j.member, err = cmdutil.LoadProfileMember(j.Folder.Profile, j.files)
	return err
}

func (j *lateJoin) checkPresent(ctx context.Context) error {
	if err := j.Check(ctx, j.told, j.flags.discrepancy); err != nil {
		return err
	}
	id, err := j.identity()
	if err != nil {
		return err
	}
	if err := j.Present.CheckCard(id); err != nil {
		return err
	}
	if j.at = j.flags.WithSeat(j.at, j.Present.SeatOf(id)); j.at == nil {
		if j.Present.RunsNoNode(id) {
			return nil
		}
		return founding.ErrNoAddress
	}
	if err := j.Present.CheckAddresses(id, j.at); err != nil {
		return cmdutil.UsageError(err)
	}
	return nil
}

func (j *lateJoin) writeText(w io.Writer) {
	writePresent(w, j.Present, j.member.ID)
	fmt.Fprintf(w, "\nthe ledger is verified up to %s, and %s is an active member\n", j.Head.ID,
		j.Folder.Card.Name)
	if j.at == nil {
		fmt.Fprintln(w, "\nyou run no node. For your follower, now and after every boot:\n  concordat up")
		return
	}
	writeAddresses(w, j.at)
	fmt.Fprintf(w, "\nnext, now and after every boot:\n  %s\n", bootCommands(&j.Present.Code))
}
