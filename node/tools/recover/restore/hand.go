// hand.go gathers the ledgers that may know more than the copy which is recovered.

package restore

import (
	"context"
	"os"

	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/recover/recoveryplan"
)

// OpenHand returns the ledgers in some folders, and those of a profile's follower and nodes. Names
// that are no folders of ledgers are left out. The profile may be nil.
func OpenHand(ctx context.Context, p *profile.Profile, dirs ...string) (h *recoveryplan.Hand,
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
	cert, err := credential.Reader{}.ReadCert(p.ServiceCert)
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

// FindUndone returns what a recovery from each usable copy undoes, as far as the other copies, the
// folders of known and the organisation's own ledgers tell.
func FindUndone(ctx context.Context, p *profile.Profile, copies []*recoveryplan.Copy,
	known []string) map[*recoveryplan.Copy]*recoveryplan.Undone {
	h, closeHand := OpenHand(ctx, p, known...)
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
