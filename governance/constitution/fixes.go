package constitution

import "strings"

// Fix is a change of what a released file does. Renew cannot make it in a file that members have
// edited, so they are told of it. The list is for stored data, and so loses no entry: a ledger may
// have an edited file of any release.
type Fix struct {
	File, Text string
	// marks are pieces of code that only the corrected file has.
	marks []string
}

var fixes = []Fix{
	{"resolve.js", "ballots of removed members do not count", []string{"active.has(member_id)"}},
	{"resolve.js", "all founders count until the service opens", []string{"isFounder(id)"}},
	{"resolve.js", "a member makes its own recovery key hybrid without a vote", []string{"isOwnKey"}},
	{"apply.js", "large integers in data stay exact", []string{"JSON.parse(proposal, exact)"}},
	{"actions.js", "ids and dates are read in their usual forms", []string{"formed(args)"}},
	{"actions.js", "certificates are stored without the text around them", []string{"tidy(cert)"}},
	{"actions.js", "negative limits for scripts are refused", []string{"args[limit] < 0"}},
	{"actions.js", "token keys that verify nothing are left out", []string{"usable(issuer, jwks)"}},
	{"actions.js", "weak, repeated and mislabelled token keys are refused", []string{"MIN_RSA_BITS", "kids.has(jwk.kid)", "does not fit the key"}},
	{"actions.js", "only the key of a token issuer's certificate counts, not its other bytes", []string{"bytesOf", "certifiedKey"}},
	{"actions.js", "token issuers need HTTPS", []string{"checkIssuer(args.issuer"}},
	{"actions.js", "CA bundles have only roots", []string{"isValidX509RootCACert"}},
	{"actions.js", "members' encryption keys are checked", []string{"checkEncryptionKey(args."}},
	{"actions.js", "members' encryption keys may be hybrid", []string{"HYBRID_KEY", "or a hybrid one"}},
	{"actions.js", "large integers in rows stay exact", []string{"bufToStr(row), exact)"}},
	{"actions.js", "forwarding_required is optional", []string{"op.forwarding_required !== undefined"}},
	{"actions.js", "applications get the query as it was sent", []string{`"raw_query"`}},
	{"organisations.js", "a recovery threshold of more than half stays so", []string{"followThreshold", "checkThreshold(args.recovery_threshold)", "isThresholdSet", "Object.create(original)"}},
	{"organisations.js", "a member without a node is admitted and expelled like any other", []string{"no_node", "findOperator(member)"}},
	{"organisations.js", "the service remembers why a member left", []string{"recordReason"}},
	{"recovery.js", "a certificate authority can last beside the next", []string{"checkOverlap", "requestOverlap"}},
	{"accounts.js", "a user's certificate can last beside the next", []string{"checkOverlap", "endOverlap", "cert, until", `write("overlaps"`}},
	{"models.js", "models may use concordat-onnx/2", []string{`"concordat-onnx/2"`}},
	{"upgrade.js", "members choose how long an upgrade's trial lasts", []string{"trial_days", "MAX_TRIAL_DAYS"}},
}

// MissingFixes returns the fixes whose code a constitution lacks. It may have its own for them.
func MissingFixes(text string) (missing []Fix) {
	for _, f := range fixes {
		for _, mark := range f.marks {
			if !strings.Contains(text, mark) {
				missing = append(missing, f)
				break
			}
		}
	}
	return missing
}
