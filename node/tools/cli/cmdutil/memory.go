package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow"
)

// Memory names what a member's follower remembers. Every command that can help to open a recovered
// service has its flags.
type Memory struct{ Path, AcceptLoss string }

// noMemory is the value of --memory that turns the check off.
const noMemory = "none"

// Add declares the flags.
func (m *Memory) Add(c *cobra.Command, env func(string) string) {
	c.Flags().StringVar(&m.Path, "memory", env("CONCORDAT_MEMORY"),
		"your follower's folder or root file, which a recovered service must continue, or none; the default is CONCORDAT_MEMORY, or else your followers on this machine")
	c.Flags().StringVar(&m.AcceptLoss, "accept-loss", "",
		"go on although the recovered service lacks the transactions from this one on; it is recorded")
}

// Places returns the folder in which this user's followers register their directories.
func (a *App) Places() follow.Places {
	state := a.Env("XDG_STATE_HOME")
	if home := a.Env("HOME"); !filepath.IsAbs(state) && home != "" {
		state = filepath.Join(home, ".local", "state")
	}
	if !filepath.IsAbs(state) {
		return ""
	}
	return follow.Places(filepath.Join(state, "concordat", "followers"))
}

// From returns the seqno in --accept-loss, 0 without the flag.
func (m *Memory) From() (ledger.Seqno, error) {
	if id, err := ledger.ParseTxID(m.AcceptLoss); err == nil || m.AcceptLoss == "" {
		return id.Seqno, nil
	}
	from, err := strconv.ParseUint(m.AcceptLoss, 10, 64)
	if err != nil || from == 0 {
		return 0, Usage("--accept-loss %q: want the first missing transaction, as the refusal names it",
			m.AcceptLoss)
	}
	return from, nil
}

// Guard returns the guard of a member's acts at a service. It is nil with --memory none.
func (m *Memory) Guard(a *App, c *client.Client, member string) (*follow.Guard, error) {
	from, err := m.From()
	if err != nil || m.Path == noMemory {
		return nil, err
	}
	return &follow.Guard{
		Memory: m.Path, Places: a.Places(), Accept: from, ServiceCert: c.ServiceCert(), Service: c,
		MemberID: member, Say: func(text string) { fmt.Fprintln(a.Err, text) },
	}, nil
}

// Ballot checks the service against the follower's memory before a member's proposal or ballot is
// sent. It returns the ballot, with a remark if the member accepts a loss. by is nil for a request
// that is signed already.
func (m *Memory) Ballot(ctx context.Context, a *App, c *client.Client, member string,
	by *client.Member, ballot string) (string, error) {
	g, err := m.Guard(a, c, member)
	if err != nil || g == nil {
		return ballot, err
	}
	g.Member = by
	ballot, err = g.Ballot(ctx, ballot)
	return ballot, Guarded(err)
}

// Guarded marks an error of a guard with its exit code.
func Guarded(err error) error {
	switch {
	case errors.Is(err, follow.ErrTurnedBack):
		return Refused(err)
	case errors.Is(err, witness.ErrUnproven):
		return NotReady(err)
	}
	return err
}
