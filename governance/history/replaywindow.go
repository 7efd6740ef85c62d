package history

import (
	"crypto/elliptic"
	"crypto/sha256"
	"fmt"
	"math/big"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/cose"
)

// checkReplayWindow checks that a new proposal was added to the table of recent ones, and that it
// should not have been refused as old or repeated.
func (x *entryCheck) checkReplayWindow(req *cose.Request, id string) {
	key := recentKey(req.CreatedAt, req.Signature)
	m, _ := x.ws.Map(tables.RecentProposalsTable)
	var recorded string
	if b, ok := x.writtenRow(tables.RecentProposalsTable, key); !ok ||
		!x.decodeRow(tables.RecentProposalsTable, key, b, &recorded) || recorded != id {
		x.addDiscrepancy(
			"the proposal is not among the recent ones under %.30s…: it could be sent again",
			key)
	}
	if len(m.Writes) > 1 {
		x.addDiscrepancy("it adds %d proposals to the recent ones", len(m.Writes))
	}
	known := tables.Bytes{Name: tables.RecentProposalsTable}.Keys(x.tx)
	if _, seen := x.rowBefore(tables.RecentProposalsTable, key); seen {
		x.addDiscrepancy("the same signed proposal was made before")
	}
	if _, seen := x.rowBefore(tables.RecentProposalsTable,
		recentKey(req.CreatedAt, twinSignature(req.Signature))); seen {
		x.addDiscrepancy("the same signed proposal was made before: without the key, its signature was turned into the other one that is as good")
	}
	if len(known) > 0 && windowKeyTimestamp(key) < windowKeyTimestamp(known[len(known)/2]) {
		x.addDiscrepancy(
			"it was created at %s, before most of the recent proposals: it was to be refused",
			formatTimestamp(req.CreatedAt))
	}
	x.checkWindowEviction(known, m.Removes)
}

func recentKey(createdAt uint64, signature []byte) string {
	return fmt.Sprintf("%010d:%x", createdAt, sha256.Sum256(signature))
}

// twinSignature returns the second valid signature with the same first half: r and n-s.
func twinSignature(signature []byte) []byte {
	half := len(signature) / 2
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		n := curve.Params().N
		if s := new(big.Int).SetBytes(signature[half:]); len(n.Bytes()) == half && s.Cmp(n) < 0 {
			out := append(signature[:half:half], make([]byte, half)...)
			s.Sub(n, s).FillBytes(out[half:])
			return out
		}
	}
	return nil
}

// maxWindow bounds the window size, so that it fits an int. No table could hold that many.
const maxWindow = 1 << 30

func windowKeyTimestamp(key string) string {
	seconds, _, _ := strings.Cut(key, ":")
	return seconds
}

// checkWindowEviction checks that only the oldest proposals leave the window, and only when it is
// full.
func (x *entryCheck) checkWindowEviction(known []string, removed [][]byte) {
	config, excess := x.configBefore(), 0
	if keep := int(min(config.Window(), maxWindow)) - 1; len(known) > keep {
		excess = len(known) - max(keep, 0)
	}
	if len(removed) != excess {
		x.addDiscrepancy(
			"%d of %d recent proposals are forgotten, by a window of %d it should be %d",
			len(removed), len(known), config.Window(), excess)
		return
	}
	for i, k := range removed {
		if string(k) != known[i] {
			x.addDiscrepancy("a recent proposal is forgotten that is not the oldest")
			return
		}
	}
}
