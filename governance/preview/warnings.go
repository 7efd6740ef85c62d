package preview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
)

// Warning is something in a proposal that its voters may not have meant. Warnings never prevent a
// vote.
type Warning struct {
	Code string `json:"code"`
	Text string `json:"text"`
	// Action is the number of the action, from 1. It is 0 for a warning about the whole proposal.
	Action int `json:"action,omitempty"`
}

// Codes of warnings, for tools.
const (
	NoLongerValid          = "NoLongerValid"
	NoActiveMember         = "NoActiveMember"
	TooFewParticipants     = "TooFewParticipants"
	ThresholdAboveMembers  = "ThresholdAboveMembers"
	MemberDemoted          = "MemberDemoted"
	EncryptionKeyLost      = "EncryptionKeyLost"
	EncryptionKeyUnusable  = "EncryptionKeyUnusable"
	NoUserLeft             = "NoUserLeft"
	NoEndpointLeft         = "NoEndpointLeft"
	BuiltinAppEnds         = "BuiltinAppEnds"
	QuorumLost             = "QuorumLost"
	NoTrustedNodeLeft      = "NoTrustedNodeLeft"
	PrimaryRemoved         = "PrimaryRemoved"
	CertificateEnds        = "CertificateEnds"
	CertificateNotYetValid = "CertificateNotYetValid"
	LastMeasurementRemoved = "LastMeasurementRemoved"
	ConstitutionRejects    = "ConstitutionRejects"
	ArgumentUnknown        = "ArgumentUnknown"
	DoesNothing            = "DoesNothing"
	WithoutUse             = "WithoutUse"
	MemberCannotSign       = "MemberCannotSign"
	EndpointHidden         = "EndpointHidden"
	QueryChanges           = "QueryChanges"
	CannotPass             = "CannotPass"
	Recovery               = "Recovery"
	NumberRounded          = "NumberRounded"
	NotChecked             = "NotChecked"
	AuthorityEnds          = "AuthorityEnds"

	// Fewer people could read or decide more.
	RecoveryOwner       = "RecoveryOwner"
	DecryptsAlone       = "DecryptsAlone"
	ThresholdLowered    = "ThresholdLowered"
	EncryptionKeyShared = "EncryptionKeyShared"
	NodeSeals           = "NodeSeals"
	UnattendedRecovery  = "UnattendedRecovery"
	FollowersRecover    = "FollowersRecover"
	AuthorityExposed    = "AuthorityExposed"
	NodesWithoutVote    = "NodesWithoutVote"
	WeakPlatform        = "WeakPlatform"
	EndpointOpened      = "EndpointOpened"
	EndpointPublic      = "EndpointPublic"
	EndpointWidened     = "EndpointWidened"
	ModelOpened         = "ModelOpened"
	ExceptionDetails    = "ExceptionDetails"
	NameTaken           = "NameTaken"
	DecidesAlone        = "DecidesAlone"
	ConstitutionChanged = "ConstitutionChanged"
)

// minRemainingValidity is the shortest remaining validity of a new certificate without a warning.
const minRemainingValidity = 24 * time.Hour

func (r *dryRun) warn(code, format string, args ...any) {
	r.result.Warnings = append(r.result.Warnings,
		Warning{Code: code, Text: fmt.Sprintf(format, args...)})
}

// formatMember returns the name of a member, with the short form of its id.
func (r *dryRun) formatMember(id string) string {
	pem, _ := tables.MemberCerts.Get(r.Tx, id)
	return action.NameWithID(commonName(pem), id)
}

// runChecks compares the state before and after the proposal, and adds warnings.
func (r *dryRun) runChecks() error {
	after, err := readStateSummary(r.Tx)
	if err != nil {
		return err
	}
	if !r.result.Valid {
		r.warn(NoLongerValid,
			"The proposal was valid when it was made and would be refused today: %s",
			r.result.Refusal)
	}
	r.checkSubjects()
	r.checkCodeSpelling()
	r.checkRoundedNumbers()
	r.checkMembers(after)
	r.checkSigningKeys(after)
	r.checkEncryptionKeys(after)
	r.checkRecoveryThreshold(after)
	r.reportSecretRenewal(after)
	r.checkServiceUsable(after)
	r.checkQueryForm()
	r.checkNodes(after)
	r.checkOrganisations(after)
	r.checkCertificates(after)
	r.checkMeasurements(after)
	r.checkTrial()
	r.checkAuthority(after)
	r.checkEndOfRecovery(after)
	r.result.Warnings = append(r.result.Warnings, compareWithWrites(r.Tx).runChecks()...)
	return r.checkSoloDeciders(after)
}

func (r *dryRun) checkMembers(after *stateSummary) {
	if len(after.active) == 0 && len(r.before.active) > 0 {
		r.warn(NoActiveMember,
			"No active member would be left: nobody could propose or vote any more, and nothing could change that.")
	}
	for _, id := range r.before.active {
		is, known := after.members[id]
		switch {
		case !known:
		case is.Status != tables.MemberActive:
			r.warn(MemberDemoted,
				"Member %s is active and would become %s: until it acknowledges the state again, it can neither propose nor vote, and holds no share.", r.formatMember(id), is.Status)
		case r.before.keys[id] && !after.keys[id]:
			r.warn(EncryptionKeyLost,
				"Member %s would lose its encryption key, and with it its recovery share.", r.formatMember(id))
		}
	}
}

// checkSigningKeys warns of new or changed members who could never sign, because the constitution
// accepts a certificate with any key.
func (r *dryRun) checkSigningKeys(after *stateSummary) {
	for _, id := range sortedKeys(after.members) {
		pem, ok := tables.MemberCerts.PEM(r.Tx, id)
		before, _ := r.Tx.Map(tables.MembersCerts).Before([]byte(id))
		if !ok || pem == string(before) {
			continue
		}
		cert, err := keys.ParseCertPEM([]byte(pem))
		if err == nil {
			_, err = keys.CertKey(cert)
		}
		if err != nil {
			r.warn(MemberCannotSign,
				"Member %s could never become active, propose or vote: nothing can be signed with the key of its certificate (%v). `concordat keygen` makes keys that fit.", r.formatMember(id), err)
		}
	}
}

// checkEncryptionKeys warns if no share can be sealed for a new or changed member. Older
// constitutions accept any text as a key, and the member could then not become active.
func (r *dryRun) checkEncryptionKeys(after *stateSummary) {
	for _, id := range sortedKeys(after.members) {
		pem, ok := tables.MemberKeys.PEM(r.Tx, id)
		before, _ := r.Tx.Map(tables.MembersEncryption).Before([]byte(id))
		if !ok || pem == string(before) {
			continue
		}
		if _, err := keys.ParseRecipientPEM([]byte(pem)); err != nil {
			r.warn(EncryptionKeyUnusable,
				"Member %s would get an encryption key for which no recovery share can be sealed, and could not become active: %v.", r.formatMember(id), err)
		}
	}
}

// reportSecretRenewal reports whether the service would replace the ledger secret by itself
// afterwards (governance.Node.RenewSecret), because somebody loses the right to it.
func (r *dryRun) reportSecretRenewal(after *stateSummary) {
	const name, text = "newLedgerSecret", "A new ledger secret would follow by itself, because %s."
	if after.service.Status != tables.ServiceOpen {
		return
	}
	for _, id := range r.before.trusted {
		if after.nodes[id].Status != tables.NodeTrusted {
			r.addEffect(name, text, r.before.formatNode(id)+" knows the present secret")
		}
	}
	row, _, _ := tables.Shares.Get(r.Tx) // a row that cannot be read has no holders
	for _, id := range sortedKeys(row.EncryptedShares) {
		if r.before.members[id].Status == tables.MemberActive &&
			(after.members[id].Status != tables.MemberActive || !after.keys[id]) {
			r.addEffect(name, text, "member "+id+" holds a share of the present secret")
		}
	}
}

// checkRecoveryThreshold warns if the next shares could not be used.
func (r *dryRun) checkRecoveryThreshold(after *stateSummary) {
	b, threshold := r.before, after.config.RecoveryThreshold
	same := b.participants == after.participants && b.owners == after.owners &&
		b.config.RecoveryThreshold == threshold && len(b.active) == len(after.active)
	if same {
		return
	}
	if threshold > uint64(len(after.active)) {
		r.warn(ThresholdAboveMembers, "The recovery threshold would be %d with %s: a recovery would need more shares than there are members.", threshold,
			escape.Plural(len(after.active), "active member", "active members"))
	}
	switch held := after.participants; {
	case held == 0 && after.owners == 0:
		r.warn(TooFewParticipants,
			"No active member would hold a recovery share: new shares could not be issued, and the ledger not be rekeyed.")
	case held > 0 && uint64(held) < threshold, held == 0 && threshold > 1:
		r.warn(TooFewParticipants,
			"The recovery threshold would be %d with %s: new shares could not be issued, and the ledger not be rekeyed.",
			threshold, escape.Plural(held, "recovery participant", "recovery participants"))
	}
}

// checkServiceUsable warns if the service could not be used any more.
func (r *dryRun) checkServiceUsable(after *stateSummary) {
	if r.before.users > 0 && after.users == 0 {
		r.warn(NoUserLeft, "No user would be left.")
	}
	if len(r.before.endpoints) > 0 && len(after.endpoints) == 0 &&
		!r.Tx.Map(tables.BuiltinAppTable).Has(tables.Z8) {
		r.warn(NoEndpointLeft, "The application would have no endpoint left.")
	}
	if r.nodes.HiddenBy == nil {
		return
	}
	before := r.nodes.HiddenBy(r.before.endpoints)
	hidden := slices.DeleteFunc(r.nodes.HiddenBy(after.endpoints), func(e string) bool {
		return slices.Contains(before, e)
	})
	if len(hidden) > 0 {
		r.warn(EndpointHidden,
			"The JavaScript application would answer in place of what is compiled into the nodes: %s.", strings.Join(hidden, ", "))
	}
}

func (r *dryRun) checkNodes(after *stateSummary) {
	if len(after.trusted) == len(r.before.trusted) && equalIDs(after.trusted, r.before.trusted) {
		return
	}
	if len(after.trusted) == 0 {
		r.warn(NoTrustedNodeLeft, "No trusted node would be left: the service would end.")
	}
	if p := r.nodes.Primary; p != "" && r.before.nodes[p].Status == tables.NodeTrusted &&
		after.nodes[p].Status != tables.NodeTrusted {
		r.warn(PrimaryRemoved,
			"%s is the primary: the others would elect another one, and clients connected to it lose their sessions.", r.before.formatNodeFirst(p))
	}
	if r.nodes.Live == nil {
		return
	}
	live := 0
	for _, id := range after.trusted {
		// A node that was not trusted until now has not had to answer yet.
		if r.nodes.Live[id] || r.before.nodes[id].Status != tables.NodeTrusted {
			live++
		}
	}
	if n := len(after.trusted); n > 0 && live <= n/2 {
		r.warn(QuorumLost,
			"%d of %d trusted nodes answer, fewer than a quorum: the service could commit nothing until more do.", live, n)
	}
}

func equalIDs(a, b []string) bool {
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

func (r *dryRun) checkCertificates(after *stateSummary) {
	if after.service.Cert != r.before.service.Cert {
		r.checkCertificate("the service", after.service.Cert)
	}
	for _, id := range sortedKeys(after.certs) {
		if after.certs[id] != r.before.certs[id] {
			r.checkCertificate(after.formatNode(id), after.certs[id])
		}
	}
	r.checkRenewedUsers()
	r.checkCoveredUsers()
}

// checkRenewedUsers warns of a renewal that locks its user out.
func (r *dryRun) checkRenewedUsers() {
	for _, a := range r.actions {
		if pem, ok := a.args.Get("cert").Str(); ok && a.name == "renew_user" {
			r.checkCertificate("the user", pem)
		}
	}
}

func (r *dryRun) checkCertificate(whose, pem string) {
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return // a constitution may write any value
	}
	switch left := cert.NotAfter.Sub(r.nodes.Now); {
	case left <= 0:
		r.warn(CertificateEnds, "The new certificate of %s expired at %s: nobody could connect.",
			whose, formatTime(cert.NotAfter))
	case left < minRemainingValidity:
		r.warn(CertificateEnds, "The new certificate of %s expires within a day, at %s.", whose,
			formatTime(cert.NotAfter))
	case cert.NotBefore.After(r.nodes.Now):
		r.warn(CertificateNotYetValid,
			"The new certificate of %s is not valid before %s: until then nobody could connect.",
			whose, formatTime(cert.NotBefore))
	}
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func (r *dryRun) checkMeasurements(after *stateSummary) {
	for _, name := range measurementTables {
		if r.before.measurements[name] > 0 && after.measurements[name] == 0 {
			r.warn(LastMeasurementRemoved,
				"%s would be empty: no further node of that platform could join.", name)
		}
	}
}

// checkNewConstitution checks whether a new constitution would accept at least what accepted it.
// One that never accepts cannot be replaced.
func (r *dryRun) checkNewConstitution(after *stateSummary) error {
	if after.constitution == r.before.constitution {
		return nil
	}
	refusal, err := splitRefusal(r.Validate(r.ctx, r.subject.Text))
	if err != nil {
		return err
	}
	if refusal != "" {
		r.warn(ConstitutionRejects,
			"Under the new constitution this very proposal would not be valid: %s", refusal)
	}
	r.p.Info.State, r.p.Info.FinalVotes, r.p.Info.VoteFailures = tables.Open, nil, nil
	if len(after.active) > 0 {
		r.p.Info.ProposerID = after.active[0]
	}
	o, err := r.outcomeWithYes(nil, map[string]bool{}, after.active...)
	switch {
	case err != nil:
		return err
	case o.Failure != "":
		r.warn(ConstitutionRejects,
			"Under the new constitution nothing may be accepted any more: with a yes of every active member, %s", o.Failure)
	case o.State != tables.Accepted:
		r.warn(ConstitutionRejects,
			"Under the new constitution this very proposal would be %s with a yes of every active member: the service may never accept a proposal again.", o.State)
	default:
		refusal, err := r.TryHarmlessProposal(r.ctx)
		if refusal != "" {
			r.warn(ConstitutionRejects,
				"Under the new constitution a harmless proposal fails with a yes of every active member, and the service may never carry out a proposal again: %s", refusal)
		}
		return err
	}
	return nil
}
