// rebuild.go makes an organisation's folder again, from its keys and a copy of the ledger.

package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/retry"
	"concordat/node/attest/platform"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/host/outputs"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
)

// Rebuild says how to rebuild the working folder.
type Rebuild struct {
	addressFlags
	// ServiceCert names a certificate to trust, "" for what the folder or the member's key shows.
	ServiceCert string
	// Allow has words of --allow, and URLs addresses that the ledger lacks.
	Allow, URLs []string
	// Key names a member's key that is not in the folder. Its certificate is by default there.
	Key cmdutil.SignerFlags
	// Check, unless nil, may refuse the audited ledger. It gets the certificate of its service.
	Check func(serviceCert []byte) error
}

// AddFlags declares the flags for a node whose address differs from the ledger's.
func (r *Rebuild) AddFlags(c *cobra.Command) { r.addFlags(c) }

// Rebuilt is a folder with the service of a ledger.
type Rebuilt struct {
	*founding.Folder
	*founding.Present
	// At is nil if the folder has no node.
	At *founding.Addresses
	// SignedAt is the time of the ledger's last signature.
	SignedAt time.Time
}

// UnlistedProgram returns the digest of this program if nodes are virtual and the ledger does not
// list it for them, and else "".
func (r *Rebuilt) UnlistedProgram() string {
	digest, err := programDigest()
	if r.Code.Platform != platform.Virtual || err != nil || r.ListsProgram(digest) {
		return ""
	}
	return digest
}

// Run audits folders of ledger files, and writes what the working folder lacks. It never changes a
// follower that is there.
func (r *Rebuild) Run(ctx context.Context, a *cmdutil.App, c *cobra.Command,
	ledgerDirs []string) (_ *Rebuilt, err error) {
	defer func() { err = withExitCode(err) }()
	lock, err := lockFolder(ctx)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	k, err := openKept(a, cmdutil.CredentialReader(c), r.Key)
	if err != nil {
		return nil, err
	}
	at, err := r.forFolder(k.folder)
	if err != nil {
		return nil, err
	}
	x := newAudit(a, k.folder, r.Allow)
	defer x.discard()
	if err := r.auditCopy(ctx, x, ledgerDirs, k.memberKeyID); err != nil {
		return nil, err
	}
	folder, err := k.complete(ctx, x.present)
	if err != nil {
		return nil, err
	}
	isNew, err := x.adopt(folder)
	if err != nil {
		return nil, err
	}
	at = r.withSeat(at, x.present.SeatOf(folder.Card.Identity))
	describeCopy(a, x, folder.Card.Identity, isNew && !follow.IsRemote(folder.FollowerDir()))
	return &Rebuilt{folder, x.present, at, x.head.Time}, folder.Settle(x.present, at, r.URLs)
}

// lockInterval is the time between two attempts to lock the folder.
const lockInterval = 100 * time.Millisecond

// lockFolder waits its turn, since `recover start` and `recover approve` run side by side.
func lockFolder(ctx context.Context) (*os.File, error) {
	dir, err := os.Open(".")
	if err != nil {
		return nil, err
	}
	for !outputs.TryLock(dir) {
		if err := retry.Sleep(ctx, lockInterval); err != nil {
			return nil, errors.Join(err, dir.Close())
		}
	}
	return dir, nil
}

// kept is what an organisation has kept: its folder, or else bare keys.
type kept struct {
	folder      *founding.Folder
	bare        *founding.BareKeys
	memberKeyID string
	cli         *cmdutil.App
}

// loadKey returns the member's key that the command line names, nil if it names none.
func loadKey(key cmdutil.SignerFlags, files credential.Reader) (*founding.ExistingKey, error) {
	hasCert := key.MemberCert != ""
	if key.IsManual() && hasCert {
		return nil, cmdutil.Usagef("name --member-cert with --member-key or --signer")
	} else if key.IsManual() {
		return nil, nil
	}
	key.MemberCert = cmp.Or(key.MemberCert, "member_cert.pem")
	m, err := key.LoadMember(&cmdutil.ServiceFlags{Credentials: files})
	if err != nil && !hasCert && errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: name your member's certificate with --member-cert", err)
	}
	if err != nil {
		return nil, err
	}
	return &founding.ExistingKey{Member: m, File: key.MemberKey, Signer: key.Program}, nil
}

// adoptProfile lets later commands use a new profile whose key the user has named, as `concordat
// login` does. It takes the place of no other profile.
func adoptProfile(a *cmdutil.App, p *profile.Profile) {
	store, adopted := a.ProfileStore(), *p
	if store.CheckFolder(".", p) == nil {
		return
	}
	list, err := store.List()
	isTaken := func(other *profile.Profile) bool { return other.Name == adopted.Name }
	for i := 2; slices.ContainsFunc(list, isTaken); i++ {
		adopted.Name = fmt.Sprintf("%s-%d", p.Name, i)
	}
	if err == nil {
		err = store.Save(&adopted)
	}
	if err != nil {
		a.Warn(fmt.Sprintf("commands in this folder need `concordat login NAME` before they use your key: %v", err))
		return
	}
	fmt.Fprintf(a.Err, "logged in as %s, so that commands in this folder use your key\n", adopted.Name)
}

func openKept(a *cmdutil.App, files credential.Reader, named cmdutil.SignerFlags) (*kept, error) {
	key, err := loadKey(named, files)
	if err != nil {
		return nil, err
	}
	if p, err := profile.ReadFolder("."); p == nil && err == nil {
		bare, err := founding.ReadBareKeys(".", a.ProfileStore(), files, key)
		if err != nil {
			return nil, err
		}
		return &kept{bare: bare, memberKeyID: bare.MemberKeyID(), cli: a}, nil
	}
	folder, err := founding.OpenFolder(".", a.ProfileStore())
	if err != nil {
		return nil, err
	}
	folder.KeyReader = files
	if key != nil && key.Member.ID != folder.Card.MemberID() {
		return nil, cmdutil.Usagef("this folder is of another member than the key that you named: use an empty folder for that one's keys")
	}
	return &kept{folder: folder, memberKeyID: folder.Card.MemberKeyID()}, nil
}

// complete returns the folder of a member of the service.
func (k *kept) complete(ctx context.Context, p *founding.Present) (*founding.Folder, error) {
	if k.folder == nil {
		folder, err := k.bare.Rebuild(ctx, p)
		if err == nil {
			adoptProfile(k.cli, folder.Profile)
		}
		return folder, err
	}
	if p.Organisations.ByMember(k.folder.Card.MemberID()) == nil {
		return nil, founding.ErrNoMember
	}
	return k.folder, nil
}

func (r *Rebuild) auditCopy(ctx context.Context, x *audit, dirs []string,
	memberKeyID string) (err error) {
	files := &follow.Folder{Dirs: dirs, Uncommitted: true}
	if r.ServiceCert != "" {
		x.anchor, err = cmdutil.ReadServiceCert(r.ServiceCert)
	} else if x.anchor == nil {
		x.anchor, err = founding.FindAcknowledged(ctx, files, memberKeyID)
	}
	if err != nil {
		return err
	}
	x.discard() // an interrupted run may have read another copy
	x.remembers = true
	if err := x.run(ctx, files); err != nil {
		return fmt.Errorf("%w; `concordat recover plan` says what this copy still allows", err)
	}
	if !x.present.IsOpen {
		return fmt.Errorf("%w: this ledger ends at %s, before its service opened: take a newer backup", founding.ErrRefused, x.head.ID)
	}
	if r.Check == nil {
		return nil
	}
	return r.Check(x.head.Service)
}

func describeCopy(a *cmdutil.App, x *audit, id founding.Identity, isFollowerNew bool) {
	fmt.Fprintf(a.Err, "the backup is of your service, %s, and ends at %s, signed at %s\n",
		founding.KeyFingerprint(x.present.Trusted()), x.head.ID,
		x.head.Time.UTC().Format(time.RFC3339))
	if isFollowerNew {
		a.Warn("your follower begins again from this backup, so it cannot tell what came later: ask the other members whether they have a newer copy")
	}
	if x.progress.Discrepancies > 0 {
		a.Warn(fmt.Sprintf("the service did what its members had not decided, last in %s", x.progress.LastDiscrepancy))
	}
	if !x.present.IsInRule(id) {
		a.Warn("the rule for dead nodes does not name operator_cert.pem: after the opening, members add it with `concordat gov new set_node_replacement --with`")
	}
	if !x.present.Organisations.ByMember(id.MemberID()).Recorded {
		a.Warn("this ledger has no record of your organisation: members have to accept node/join_proposal.json of each node that comes back")
	}
}
