package dev

import (
	"crypto/sha256"
	"errors"
	"strconv"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/proof"
)

// compareAnswer compares the second run of a provable endpoint with the first one's claims. Its
// status and body count too, unless the node made them for an exception.
func (r *Rerun) compareAnswer(p *ledgerPrefix, proven []byte, out *api.Response,
	claims ledger.Digest) error {
	first, err := proof.ParseClaims(proven)
	if err != nil {
		return err
	}
	if first.Event != nil {
		return errors.New("the transaction only proves an event: inspect " + first.Event.TxID.String())
	}
	entry := p.entry.Public
	r.compareValue("proof", entry.Claims.Hex(),
		answer.Stamp(sha256.Sum256(proven), entry.CommitEvidenceDigest).Hex())
	r.compareValue("claims digest", first.AppClaims.Hex(), claims.Hex())
	r.compareValue("status", strconv.Itoa(first.Status), strconv.Itoa(r.Run.Status))
	if out.Error == nil && answer.HasBody(first.Method, first.Status) {
		r.compareValue("response digest", first.Response.Digest.Hex(),
			ledger.Digest(sha256.Sum256(out.Body)).Hex())
	}
	return nil
}

// appliesWrites reports whether a node keeps the writes of a run.
func appliesWrites(out *api.Response) bool {
	if out.ApplyWrites != nil {
		return *out.ApplyWrites
	}
	return out.Error == nil && out.Status/100 == 2
}

func (r *Rerun) compareValue(name, first, second string) {
	if first != second {
		r.Differs = append(r.Differs, Difference{Table: name, Ledger: &first, Run: &second})
	}
}
