package preview

import (
	"slices"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
)

// checkAuthority says what becomes of the certificate authority. It warns if the authority stays
// although the proposal distrusts a member or code that can open its key.
func (r *dryRun) checkAuthority(after *stateSummary) {
	const name = "certificateAuthority"
	requests := r.Tx.Map(tables.AuthorityRequestTable)
	_, existed := requests.Before(tables.Z8)
	_, requested := r.Tx.WriteSet().Single(tables.AuthorityRequestTable)
	switch {
	case requested && !existed:
		r.addEffect(name, "The service would make a certificate authority. Clients that trust it need no new certificate after a recovery.")
	case requested:
		r.warnOfNewAuthority()
		if r.removesShareHolder(after) && !governance.DefersAuthority(r.Tx) {
			r.warn(AuthorityExposed, "The key of the new certificate authority would be written under the old ledger secret, which removed members can open with enough old shares. Vote for set_certificate_authority afterwards instead.")
		}
	case !existed:
	case !requests.Has(tables.Z8):
		r.warn(AuthorityEnds, "The certificate authority would be removed: clients and followers that trust ca_cert.pem could not connect until they have service_cert.pem.")
	default:
		r.warnOfAuthorityHolders(after)
	}
}

// warnOfNewAuthority says who is cut off when.
func (r *dryRun) warnOfNewAuthority() {
	if _, overlaps := r.Tx.WriteSet().Single(tables.AuthorityOverlapTable); overlaps {
		row, _, _ := tables.RequestedOverlap.Get(r.Tx) // the proposal fails with a bad row
		r.addEffect("certificateAuthority", "The service would announce a new certificate authority. Clients that trust either the present authority or the new one could connect until %s.", row.Until)
		r.warn(AuthorityEnds, "At %s, clients and pins that have only the present ca_cert.pem would be cut off; followers update their own copy of that file. Until then, whoever can decrypt the present authority's key could still pose as the service.", row.Until)
		return
	}
	r.warn(AuthorityEnds, "A new certificate authority would replace the present one: clients and followers that trust ca_cert.pem could not connect until they have the new file.")
	if row, _, _ := tables.Authority.Get(r.Tx); row.Overlap(r.nodes.Now) != nil {
		r.warn(AuthorityEnds, "The overlap of two authorities, planned until %s, would end at once: clients of the announced authority would be cut off too.", row.Former.Until)
	}
}

func (r *dryRun) warnOfAuthorityHolders(after *stateSummary) {
	const text = "The certificate authority stays, and a new ledger secret does not protect its key: %s. If you distrust them, vote for set_certificate_authority afterwards."
	if r.removesShareHolder(after) {
		r.warn(AuthorityExposed, text, "removed members can still open it with enough old shares")
	}
	if slices.ContainsFunc(r.Tx.WriteSet(), r.removesCode) {
		r.warn(AuthorityExposed, text, "nodes that ran the removed code can still open it")
	}
}

func (r *dryRun) removesShareHolder(after *stateSummary) bool {
	return slices.ContainsFunc(r.before.active, func(id string) bool {
		_, stays := after.members[id]
		return r.before.keys[id] && !stays && !after.hasRotated(id)
	})
}

// removesCode reports whether writes take code off a list.
func (r *dryRun) removesCode(m ledger.MapWrites) bool {
	return slices.Contains(measurementTables, m.Name) &&
		slices.ContainsFunc(m.Removes, func(key []byte) bool {
			_, listed := r.Tx.Map(m.Name).Before(key)
			return listed
		})
}
