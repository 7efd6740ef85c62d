// hand.go gathers the ledgers that may know more than the copy which is recovered.

package recovery

import (
	"context"
	"fmt"
	"io"
	"os"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/recover/recoveryplan"
)

// openHand returns the ledgers in some folders, and those of a profile's follower and nodes. Names
// that are no folders of ledgers are left out. The profile may be nil.
func openHand(ctx context.Context, p *profile.Profile, dirs ...string) (h *recoveryplan.Hand,
	closeHand func()) {
	h = &recoveryplan.Hand{}
	if p != nil {
		dirs = append([]string{p.Memory, founding.NodeDir}, dirs...)
	}
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			h.AddFolder(ctx, dir)
		}
	}
	if p == nil || len(p.URLs) == 0 {
		return h, h.Close
	}
	cert, err := cmdutil.ReadServiceCert(p.ServiceCert)
	if err != nil {
		return h, h.Close
	}
	c, err := client.New(client.Options{URL: p.URLs[0], ServiceCert: cert})
	if err != nil {
		return h, h.Close
	}
	h.AddNodes(ctx, c, p.URLs)
	return h, func() {
		c.Close()
		h.Close()
	}
}

// folderProfile returns the profile of the working folder, nil if it has none that may be used.
func (a app) folderProfile() *profile.Profile {
	p, err := profile.ReadFolder(".")
	if p == nil || err != nil || a.ProfileStore().CheckFolder(".", p) != nil {
		return nil
	}
	return p
}

// findUndone returns what a recovery from each usable copy undoes, as far as the other copies, the
// folders of known and the organisation's own ledgers tell.
func findUndone(ctx context.Context, p *profile.Profile, copies []*recoveryplan.Copy,
	known []string) map[*recoveryplan.Copy]*recoveryplan.Undone {
	h, closeHand := openHand(ctx, p, known...)
	defer closeHand()
	ledgers := make([]*recoveryplan.Ledger, len(copies))
	for i, c := range copies {
		ledgers[i] = h.AddFolder(ctx, c.Dir)
	}
	undone := map[*recoveryplan.Copy]*recoveryplan.Undone{}
	for i, c := range copies {
		if c.Usable && ledgers[i] != nil {
			undone[c] = h.Undone(ctx, ledgers[i], c.LastSigned)
		}
	}
	return undone
}

func writeUndone(w io.Writer, indent string, u *recoveryplan.Undone) {
	for _, line := range u.Lines() {
		fmt.Fprintln(w, indent+line)
	}
}
