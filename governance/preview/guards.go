package preview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/tables"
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
	CannotPass             = "CannotPass"
	Recovery               = "Recovery"
	NumberRounded          = "NumberRounded"
	NotChecked             = "NotChecked"

	// Fewer people could read or decide more.
	RecoveryOwner       = "RecoveryOwner"
	DecryptsAlone       = "DecryptsAlone"
	ThresholdLowered    = "ThresholdLowered"
	EncryptionKeyShared = "EncryptionKeyShared"
	NodeSeals           = "NodeSeals"
	UnattendedRecovery  = "UnattendedRecovery"
	NodesWithoutVote    = "NodesWithoutVote"
	WeakPlatform        = "WeakPlatform"
	EndpointOpened      = "EndpointOpened"
	EndpointWidened     = "EndpointWidened"
	ModelOpened         = "ModelOpened"
	ExceptionDetails    = "ExceptionDetails"
	NameTaken           = "NameTaken"
	DecidesAlone        = "DecidesAlone"
	ConstitutionChanged = "ConstitutionChanged"
)

// soon is the shortest remaining validity of a new certificate without a warning.
const soon = 24 * time.Hour

func (r *rehearsal) warn(code, format string, args ...any) {
	r.result.Warnings = append(r.result.Warnings,
		Warning{Code: code, Text: fmt.Sprintf(format, args...)})
}

// member returns the name of a member, with the short form of its id.
func (r *rehearsal) member(id string) string {
	pem, _ := tables.MemberCerts.Get(r.Tx, id)
	return action.Named(nameIn(pem), id)
}

// guard compares the state before and after.
func (r *rehearsal) guard() error {
	after, err := look(r.Tx)
	if err != nil {
		return err
	}
	if !r.result.Valid {
		r.warn(NoLongerValid,
			"The proposal was valid when it was made and would be refused today: %s",
			r.result.Refusal)
	}
	r.guardSubjects()
	r.guardCode()
	r.guardNumbers()
	r.guardMembers(after)
	r.guardSigners(after)
	r.guardKeys(after)
	r.guardRecovery(after)
	r.renewal(after)
	r.guardReach(after)
	r.guardNodes(after)
	r.guardCertificates(after)
	r.guardMeasurements(after)
	r.guardEndOfRecovery(after)
	r.result.Warnings = append(r.result.Warnings, proposed(r.Tx).warnings()...)
	return r.guardDeciders(after)
}

func (r *rehearsal) guardMembers(after *survey) {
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
				"Member %s is active and would become %s: until it acknowledges the state again, it can neither propose nor vote, and holds no share.", r.member(id), is.Status)
		case r.before.keys[id] && !after.keys[id]:
			r.warn(EncryptionKeyLost,
				"Member %s would lose its encryption key, and with it its recovery share.", r.member(id))
		}
	}
}

// guardSigners warns of new or changed members who could never sign, because the constitution
// accepts a certificate with any key.
func (r *rehearsal) guardSigners(after *survey) {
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
				"Member %s could never become active, propose or vote: nothing can be signed with the key of its certificate (%v). `concordat keygen` makes keys that fit.", r.member(id), err)
		}
	}
}

// guardKeys warns if no share can be sealed for a new or changed member. Older constitutions
// accept any text as a key, and the member could then not become active.
func (r *rehearsal) guardKeys(after *survey) {
	for _, id := range sortedKeys(after.members) {
		pem, ok := tables.MemberKeys.PEM(r.Tx, id)
		before, _ := r.Tx.Map(tables.MembersEncryption).Before([]byte(id))
		if !ok || pem == string(before) {
			continue
		}
		if _, err := keys.ParseEncryptionPublicPEM([]byte(pem)); err != nil {
			r.warn(EncryptionKeyUnusable,
				"Member %s would get an encryption key for which no recovery share can be sealed, and could not become active: %v.", r.member(id), err)
		}
	}
}

// renewal reports whether the service would replace the ledger secret by itself afterwards
// (governance.Node.Renew), because somebody loses the right to it.
func (r *rehearsal) renewal(after *survey) {
	const name, text = "newLedgerSecret", "A new ledger secret would follow by itself, because %s."
	if after.service.Status != tables.ServiceOpen {
		return
	}
	for _, id := range r.before.trusted {
		if after.nodes[id].Status != tables.NodeTrusted {
			r.effect(name, text, "node "+id+" knows the present one")
		}
	}
	row, _, _ := tables.Shares.Get(r.Tx) // a row that cannot be read has no holders
	for _, id := range sortedKeys(row.EncryptedShares) {
		if r.before.members[id].Status == tables.MemberActive &&
			(after.members[id].Status != tables.MemberActive || !after.keys[id]) {
			r.effect(name, text, "member "+id+" holds a share of the present one")
		}
	}
}

// guardRecovery warns if the next shares could not be used.
func (r *rehearsal) guardRecovery(after *survey) {
	b, threshold := r.before, after.config.RecoveryThreshold
	same := b.participants == after.participants && b.owners == after.owners &&
		b.config.RecoveryThreshold == threshold && len(b.active) == len(after.active)
	if same {
		return
	}
	if threshold > uint64(len(after.active)) {
		r.warn(ThresholdAboveMembers, "The recovery threshold would be %d with %d active members.",
			threshold, len(after.active))
	}
	switch held := after.participants; {
	case held == 0 && after.owners == 0:
		r.warn(TooFewParticipants,
			"No active member would hold a recovery share: new shares could not be issued, and the ledger not be rekeyed.")
	case held > 0 && uint64(held) < threshold, held == 0 && threshold > 1:
		r.warn(TooFewParticipants,
			"The recovery threshold would be %d with %d recovery participants: new shares could not be issued, and the ledger not be rekeyed.", threshold, held)
	}
}

// guardReach warns if the service could not be used any more.
func (r *rehearsal) guardReach(after *survey) {
	if r.before.users > 0 && after.users == 0 {
		r.warn(NoUserLeft, "No user would be left.")
	}
	if len(r.before.endpoints) > 0 && len(after.endpoints) == 0 {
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

func (r *rehearsal) guardNodes(after *survey) {
	if len(after.trusted) == len(r.before.trusted) && same(after.trusted, r.before.trusted) {
		return
	}
	if len(after.trusted) == 0 {
		r.warn(NoTrustedNodeLeft, "No trusted node would be left: the service would end.")
	}
	if p := r.nodes.Primary; p != "" && r.before.nodes[p].Status == tables.NodeTrusted &&
		after.nodes[p].Status != tables.NodeTrusted {
		r.warn(PrimaryRemoved,
			"Node %s is the primary: the others would elect another one, and clients connected to it lose their sessions.", p)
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
			"%d of %d trusted nodes answer, fewer than a majority: the service could commit nothing until more do.", live, n)
	}
}

func same(a, b []string) bool {
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

func (r *rehearsal) guardCertificates(after *survey) {
	if after.service.Cert != r.before.service.Cert {
		r.guardCertificate("the service", after.service.Cert)
	}
	for _, id := range sortedKeys(after.certs) {
		if after.certs[id] != r.before.certs[id] {
			r.guardCertificate("node "+id, after.certs[id])
		}
	}
}

func (r *rehearsal) guardCertificate(whose, pem string) {
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return // a constitution may write any value
	}
	switch left := cert.NotAfter.Sub(r.nodes.Now); {
	case left <= 0:
		r.warn(CertificateEnds, "The new certificate of %s ended at %s: nobody could connect.",
			whose, stamp(cert.NotAfter))
	case left < soon:
		r.warn(CertificateEnds, "The new certificate of %s ends within a day, at %s.", whose,
			stamp(cert.NotAfter))
	case cert.NotBefore.After(r.nodes.Now):
		r.warn(CertificateNotYetValid,
			"The new certificate of %s is not valid before %s: until then nobody could connect.",
			whose, stamp(cert.NotBefore))
	}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func (r *rehearsal) guardMeasurements(after *survey) {
	for _, name := range measurements {
		if r.before.measurements[name] > 0 && after.measurements[name] == 0 {
			r.warn(LastMeasurementRemoved,
				"%s would be empty: no further node of that platform could join.", name)
		}
	}
}

// guardConstitution checks whether a new constitution would accept at least what accepted it. One
// that never accepts cannot be replaced.
func (r *rehearsal) guardConstitution(after *survey) error {
	if after.constitution == r.before.constitution {
		return nil
	}
	refusal, err := words(r.Validate(r.ctx, r.subject.Text))
	if err != nil {
		return err
	}
	if refusal != "" {
		r.warn(ConstitutionRejects,
			"Under the new constitution this very proposal would not be valid: %s", refusal)
	}
	r.p.Info.State = tables.Open
	if len(after.active) > 0 {
		r.p.Info.ProposerID = after.active[0]
	}
	o, err := r.withYes(nil, map[string]bool{}, after.active...)
	switch {
	case err != nil:
		return err
	case o.Failure != "":
		r.warn(ConstitutionRejects,
			"Under the new constitution nothing may be accepted any more: with a yes of every active member, %s", o.Failure)
	case o.State != tables.Accepted:
		r.warn(ConstitutionRejects,
			"Under the new constitution this very proposal would be %s with a yes of every active member: it may never accept anything again.", o.State)
	default:
		refusal, err := r.Trial(r.ctx)
		if refusal != "" {
			r.warn(ConstitutionRejects,
				"Under the new constitution a harmless proposal fails with a yes of every active member, and it may never carry out anything again: %s", refusal)
		}
		return err
	}
	return nil
}
