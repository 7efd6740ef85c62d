package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/attempts"
	"concordat/node/tools/operate/knownurls"
)

// MemoryFlags names what a member's follower remembers, and the risks that the member accepts.
// Every command that can help to open a recovered service has its flags.
type MemoryFlags struct {
	Path, AcceptLoss string
	Accepted         Accepted

	accept witness.Overrides
	silent []string // the nodes that the member has accepted as off
	cmd    *cobra.Command
}

// AddFlags declares the flags.
func (m *MemoryFlags) AddFlags(c *cobra.Command, env func(string) string) {
	c.Flags().StringVar(&m.Path, "memory", env("CONCORDAT_MEMORY"),
		"your follower's folder or root file, which a recovered service must continue, or none; the default is CONCORDAT_MEMORY, or else your followers on this machine")
	c.Flags().StringVar(&m.AcceptLoss, "accept-loss", "",
		"go on although the recovered service lacks the transactions from this one on; it is recorded")
	c.Flags().StringSliceVar(&m.accept.Forks, "accept-fork", nil,
		"go on although the service with this id still has a primary; two services are then open, and each lacks what the other commits")
	c.Flags().StringVar(&m.accept.Discrepancy, "accept-discrepancy", "",
		"go on although the recovered service did what members had not decided, from this transaction on; that stays in force")
	c.Flags().BoolVar(&m.accept.KeyringLoss, "accept-keyring-loss", false,
		"go on although no node of the recovered service has the keyring; sealed data is then unreadable")
	m.Accepted.AddFlag(c)
	m.cmd = c
}

// FollowerDir returns the folder of the member's follower: the one in CONCORDAT_MEMORY, or else
// the profile's. It returns "" if there is none. The profile may be nil.
func (a *App) FollowerDir(p *profile.Profile) string {
	if path := a.Env("CONCORDAT_MEMORY"); path != "" && path != guard.NoMemory {
		// A file is a root alone. A missing folder is for the command to report.
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			return path
		}
	}
	if p == nil {
		return ""
	}
	return p.Memory
}

// FollowerRegistry returns the folder in which this user's followers register their directories.
func (a *App) FollowerRegistry() memdir.Registry {
	if dir := a.StateDir(); dir != "" {
		return memdir.Registry(filepath.Join(dir, "followers"))
	}
	return ""
}

// StateDir returns the folder for what this user's commands remember, "" if there is none.
func (a *App) StateDir() string {
	state := a.Env("XDG_STATE_HOME")
	if home := a.Env("HOME"); !filepath.IsAbs(state) && home != "" {
		state = filepath.Join(home, ".local", "state")
	}
	if !filepath.IsAbs(state) {
		return ""
	}
	return filepath.Join(state, "concordat")
}

// AcceptedLossSeqno returns the seqno in --accept-loss, 0 without the flag.
func (m *MemoryFlags) AcceptedLossSeqno() (ledger.Seqno, error) {
	if id, err := ledger.ParseTxID(m.AcceptLoss); err == nil || m.AcceptLoss == "" {
		return id.Seqno, nil
	}
	from, err := strconv.ParseUint(m.AcceptLoss, 10, 64)
	if err != nil || from == 0 {
		return 0, Usagef("--accept-loss %q: want the first missing transaction, as the refusal names it",
			m.AcceptLoss)
	}
	return from, nil
}

// NewGuard returns the guard of a member's acts at a service. A client reaches a successor only
// with that one's own certificate, by which the member vouches for its code.
func (m *MemoryFlags) NewGuard(a *App, c *client.Client, member string) (*guard.Guard, error) {
	from, err := m.AcceptedLossSeqno()
	if err != nil {
		return nil, err
	}
	g := &guard.Guard{
		Memory: m.Path, Registry: a.FollowerRegistry(), Accept: m.accept,
		ServiceCert: c.ServiceCert(), Service: c,
		MemberID: member, Notify: func(text string) { fmt.Fprintln(a.Err, text) },
	}
	g.Accept.Loss, g.Accept.Code = from, true
	g.AcceptsSilence = slices.Contains(m.Accepted, guard.SilentNodes)
	g.OnSilent = func(ctx context.Context, nodes []string) error {
		return m.AcceptSilent(ctx, a, nodes)
	}
	if m.cmd != nil { // a command without the flags sends nothing
		line := commandLine{a, m.cmd}
		g.KnownURLs = line.listKnownURLs()
		if p := line.nearestProfile(); p != nil && p.Invitation != "" {
			g.Founding = attempts.Folder(filepath.Dir(p.Invitation))
		}
	}
	return g, nil
}

// AcceptSilent names the silent nodes, and returns nil only if the member accepts them as off. An
// answer at the terminal counts for the nodes that were named then.
func (m *MemoryFlags) AcceptSilent(ctx context.Context, a *App, nodes []string) error {
	nodes = Accepted(m.silent).Missing(nodes...)
	if len(nodes) == 0 {
		return nil
	}
	for _, node := range nodes {
		fmt.Fprintln(a.Err, guard.SilenceWarning(node))
	}
	err := a.Accept(ctx, m.Accepted, guard.SilenceCheck, guard.SilentNodes)
	if err == nil {
		m.silent = append(m.silent, nodes...)
	}
	return err
}

// listKnownURLs returns the addresses in --url, and those that the flag hides.
func (l commandLine) listKnownURLs() []string {
	given := l.value("url") + "," + l.app.Env("CONCORDAT_URL")
	urls := strings.Fields(strings.ReplaceAll(given, ",", " "))
	if p := l.nearestProfile(); p != nil {
		urls = append(urls, knownurls.Of(p)...)
	}
	return urls
}

// nearestProfile returns the profile that counts, also if it gave way to the certificate of a
// successor, or nil. chooseProfile has reported what cannot be read.
func (l commandLine) nearestProfile() *profile.Profile {
	store, name := l.app.ProfileStore(), cmp.Or(l.value("profile"), l.app.Env("CONCORDAT_PROFILE"))
	if name == "" {
		if p, _ := profile.ReadFolder("."); p != nil {
			return p
		}
		name, _ = store.CurrentName()
	}
	if name == "" || name == profile.None {
		return nil
	}
	p, _ := store.Load(name)
	return p
}

// GuardBallot checks the service against the follower's memory before a member's proposal or ballot
// is sent. It returns the ballot, with a remark if the member accepts a loss. by is nil for a
// request that is signed already.
func (m *MemoryFlags) GuardBallot(ctx context.Context, a *App, c *client.Client, member string,
	by *client.Member, ballot string) (string, error) {
	g, err := m.NewGuard(a, c, member)
	if err != nil {
		return ballot, err
	}
	g.Member = by
	ballot, err = g.CheckBallot(ctx, ballot)
	return ballot, WithGuardExitCode(err)
}

// WithGuardExitCode marks an error of a guard with its exit code.
func WithGuardExitCode(err error) error {
	switch {
	case errors.Is(err, guard.ErrTurnedBack), errors.Is(err, guard.ErrUnsafe):
		return Refused(err)
	case errors.Is(err, witness.ErrUnproven), errors.Is(err, guard.ErrNotYet),
		errors.Is(err, memdir.ErrSilent):
		return NotReady(err)
	}
	return err
}
