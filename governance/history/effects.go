package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// rowChange is the change of one row by an entry. A missing row is nil.
type rowChange struct {
	key           string
	before, after []byte
}

func (r *rowChange) chooseVerb(set, changed, removed string) string {
	switch {
	case r.after == nil:
		return removed
	case r.before == nil:
		return set
	}
	return changed
}

// effectDescribers describe changes of tables for people, in this order.
var effectDescribers = []struct {
	table string
	tell  func(x *entryCheck, r *rowChange)
}{
	{tables.ServiceInfoTable, (*entryCheck).describeServiceInfo},
	{tables.Constitution, (*entryCheck).describeConstitution},
	{tables.ServiceConfigTable, (*entryCheck).describeConfig},
	{tables.MembersCerts, func(x *entryCheck, r *rowChange) { x.describePerson("member", r) }},
	{tables.MembersEncryption, (*entryCheck).describeEncryptionKey},
	{tables.MembersInfo, (*entryCheck).describeMemberInfo},
	{tables.FormerMembersTable, (*entryCheck).describeFormerMember},
	{tables.ThresholdBehindTable, singleRowDescriber("recovery threshold that has yet to reach more than half")},
	{tables.UsersCerts, func(x *entryCheck, r *rowChange) { x.describePerson("user", r) }},
	{tables.UsersInfo, (*entryCheck).describeUserInfo},
	{tables.UsersAccounts, namedRowDescriber("account of certificate", true)},
	{tables.UsersCurrent, namedRowDescriber("certificate of account", true)},
	{tables.UsersOverlaps, (*entryCheck).describeUserOverlap},
	{tables.OrgAuthoritiesTable, namedRowDescriber("authority of organisation", false)},
	{tables.NodesInfo, (*entryCheck).describeNodeInfo},
	{tables.NodesEndorsedCerts, (*entryCheck).describeNodeCert},
	{tables.NodesCodeIDs, namedRowDescriber("code id", false)},
	{tables.NodesVirtualMeasurements, namedRowDescriber("virtual measurement", false)},
	{tables.NodesVirtualHostData, namedRowDescriber("virtual host data", false)},
	{tables.NodesSNPMeasurements, namedRowDescriber("SEV-SNP measurement", false)},
	{tables.NodesSNPHostData, namedRowDescriber("SEV-SNP host data", false)},
	{tables.NodesSNPUVM, namedRowDescriber("SEV-SNP UVM endorsement", true)},
	{tables.NodesSNPTCB, namedRowDescriber("SEV-SNP TCB version", true)},
	{tables.NodesIntelTCB, namedRowDescriber("accepted Intel platform", true)},
	{tables.CodeUpgradeTable, singleRowDescriber("upgrade")},
	{tables.NodesReplacement, singleRowDescriber("rule for automatic node replacement")},
	{tables.ReplacementTable, (*entryCheck).describeReplacement},
	{tables.CertificateRenewal, singleRowDescriber("rule for automatic certificate renewal")},
	{tables.RenewalTable, (*entryCheck).describeRenewal},
	{tables.MovesTable, (*entryCheck).describeMove},
	{tables.ModelsTable, namedRowDescriber("model", true)},
	{tables.DisclosuresTable, (*entryCheck).describeDisclosure},
	{tables.RootRecording, singleRowDescriber("rule for the roots that members record")},
	{tables.RecoveryApproval, singleRowDescriber("rule for recoveries that followers approve")},
	{tables.AuthorityOverlapTable, singleRowDescriber("overlap of certificate authorities")},
	{tables.FollowerKeyRuleTable, singleRowDescriber("rule for the keys of followers")},
	{tables.ClosedServiceTable, singleRowDescriber("rule that closes the service to strangers")},
	{tables.PostQuantumTable, singleRowDescriber("rule that seals secrets for hybrid keys only")},
	{tables.ReadersTable, namedRowDescriber("reader", false)},
	{tables.AuthorityRequestTable, singleRowDescriber("request for a certificate authority")},
	{tables.BuiltinAppTable, (*entryCheck).describeBuiltinApp},
	{tables.EndpointsTable, namedRowDescriber("endpoint", false)},
	{tables.ModulesTable, namedRowDescriber("module", false)},
	{tables.JSRuntimeOptions, singleRowDescriber("JavaScript runtime options")},
	{tables.CACertBundlesTable, namedRowDescriber("CA bundle", false)},
	{tables.JWTIssuersTable, namedRowDescriber("JWT issuer", true)},
	{tables.JWTKeysTable, namedRowDescriber("JWT key", false)},
	{tables.JWTKeysCerts, namedRowDescriber("JWT key", false)},
	{tables.PreviousServiceIdentityTable, func(x *entryCheck, _ *rowChange) { x.addEffect("the identity of the previous service is recorded") }},
	{tables.AuthorityTable, (*entryCheck).describeCertAuthority},
	{tables.EncryptedSecretsTable, (*entryCheck).describeSecrets},
	{tables.RecoverySharesTable, (*entryCheck).describeShares},
	{tables.SubmittedSharesTable, (*entryCheck).describeSubmittedShare},
	{tables.LastRecoveryTypeTable, (*entryCheck).describeRecoveryType},
}

// describeEffects describes every change of the tables above, and every other one that a vote
// makes.
func (x *entryCheck) describeEffects() {
	for _, e := range effectDescribers {
		x.describeTable(e.table, e.tell)
	}
	for _, m := range x.ws {
		if _, known := tables.Find(m.Name); x.accepted && !known {
			x.describeTable(m.Name, namedRowDescriber("table "+truncateKey(m.Name)+": row", true))
		}
	}
}

// describeTable describes the changed rows of a table. A row that its lines do not show in full
// becomes a detail of the event.
func (x *entryCheck) describeTable(table string, describe func(*entryCheck, *rowChange)) {
	rows := x.changedRows(table)
	if len(rows) > maxNamedRows && (table == tables.EndpointsTable ||
		table == tables.ModulesTable) {
		x.summariseRows(table, rows)
		describe = func(*entryCheck, *rowChange) {}
	}
	var details []Detail
	for _, r := range rows {
		described := len(x.event.Effects)
		describe(x, &r)
		_, onlyNamed := detailTitles[table]
		onlyNamed = onlyNamed && (x.accepted || x.id.Seqno == 1) && len(r.before)+len(r.after) > 0
		if onlyNamed || len(r.key) > maxValue ||
			slices.ContainsFunc(x.event.Effects[described:], isTruncated) {
			details = append(details, r.toDetail(table))
		}
	}
	x.addDetails(details...)
}

// isTruncated reports whether printableLine may have cut a line.
func isTruncated(line string) bool { return len(line) >= maxLine && strings.HasSuffix(line, "…") }

// maxNamedRows is the number of an application's rows that are named one by one.
const maxNamedRows = 4

func (x *entryCheck) summariseRows(table string, rows []rowChange) {
	counts := map[string]int{}
	for _, r := range rows {
		counts[r.chooseVerb("set", "changed", "removed")]++
	}
	for _, verb := range []string{"set", "changed", "removed"} {
		if n := counts[verb]; n > 0 {
			x.addEffect("%d %s %s", n, ifElse(table == tables.ModulesTable, "modules", "endpoints"),
				verb)
		}
	}
}

// changedRows returns the rows of a table that really change. Of an application's table, whose
// state is not kept, it returns all that are written or removed.
func (x *entryCheck) changedRows(table string) []rowChange {
	m, _ := x.ws.Map(table)
	var out []rowChange
	for _, w := range m.Writes {
		before, ok := x.rowBefore(table, string(w.Key))
		if ok && string(before) == string(w.Value) {
			continue
		}
		if ok && before == nil {
			before = []byte{}
		}
		out = append(out, rowChange{string(w.Key), before, append([]byte{}, w.Value...)})
	}
	for _, k := range m.Removes {
		if before, ok := x.rowBefore(table, string(k)); ok || !isFrameworkTable(table) {
			out = append(out, rowChange{key: string(k), before: append([]byte{}, before...)})
		}
	}
	slices.SortStableFunc(out, func(a, b rowChange) int { return strings.Compare(a.key, b.key) })
	return out
}

// namedRowDescriber describes tables whose rows are things with a name.
func namedRowDescriber(what string, values bool) func(*entryCheck, *rowChange) {
	return func(x *entryCheck, r *rowChange) {
		text := fmt.Sprintf("%s %s %s", what, truncateKey(r.key),
			r.chooseVerb("set", "changed", "removed"))
		if values && r.after != nil {
			text += ": " + string(r.after)
		}
		x.addEffect("%s", text)
	}
}

func singleRowDescriber(what string) func(*entryCheck, *rowChange) {
	return func(x *entryCheck, r *rowChange) {
		x.addEffect("%s %s: %s", what, r.chooseVerb("set", "changed", "removed"), r.after)
	}
}

func truncateKey(key string) string {
	if len(key) > maxValue {
		return truncateText(key, maxValue)
	}
	return key
}

func (x *entryCheck) describePerson(what string, r *rowChange) {
	pem := r.after
	if pem == nil {
		pem = r.before
	}
	x.addEffect("%s %s %s", what, formatPerson(certName(pem), r.key),
		r.chooseVerb("added", "has a new certificate", "removed"))
	if cert, err := keys.ParseCertPEM([]byte(strings.TrimRight(string(pem),
		"\x00"))); r.after != nil && (err != nil || keys.CertID(cert.Raw) != r.key) {
		x.addDiscrepancy("the certificate recorded for %s %s is not the one of that id", what,
			shortID(r.key))
	}
}

func (x *entryCheck) memberName(id string) string {
	return formatPerson(x.memberCertName(id), printableLine(id))
}

func (x *entryCheck) describeEncryptionKey(r *rowChange) {
	x.addEffect("member %s: encryption key %s", x.memberName(r.key),
		r.chooseVerb("set", "changed", "removed"))
}

func (x *entryCheck) describeMemberInfo(r *rowChange) {
	var before, now tables.MemberInfo
	if r.after == nil || !x.decodeRow(tables.MembersInfo, r.key, r.after, &now) {
		return // describePerson describes the removal
	}
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if before.Status != now.Status {
		x.addEffect("member %s is %s", x.memberName(r.key), now.Status)
	}
	if before.RecoveryRole != now.RecoveryRole {
		x.addEffect("member %s: recovery role %s", x.memberName(r.key),
			ifElse(now.RecoveryRole == "", "not set", string(now.RecoveryRole)))
	}
	if string(before.MemberData) != string(now.MemberData) {
		x.describeMemberData(r.key, now.MemberData)
	}
	x.describeOtherFields("member "+x.memberName(r.key), r, "status", "recovery_role",
		"member_data")
}

func (x *entryCheck) describeUserInfo(r *rowChange) {
	text, ok := x.rowAfter(tables.UsersCerts, r.key)
	if !ok && r.after == nil {
		return // describePerson describes the removal
	}
	x.addEffect("user %s: data %s", formatPerson(certName(text), printableLine(r.key)),
		ifElse(r.after == nil, "removed", string(r.after)))
}

func (x *entryCheck) describeServiceInfo(r *rowChange) {
	var before, now tables.ServiceInfo
	if r.after == nil || !x.decodeRow(tables.ServiceInfoTable, "", r.after, &now) {
		x.addDiscrepancy("the service is gone")
		return
	}
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if now.Status == tables.ServiceRecovering && before.Status != now.Status ||
		x.isRecoveryRestart(&before, &now) {
		x.event.Kind = Recovery
		x.addEffect("the service is recovered from its ledger, with a new identity: %s",
			formatCertificate(now.Cert))
	} else if before.Cert != now.Cert {
		x.addEffect("the service's certificate is %s: %s",
			ifElse(r.before == nil, "made", "renewed"),
			formatCertificate(now.Cert))
	}
	if before.Status != now.Status {
		x.addEffect("the service is %s", now.Status)
	}
	if kept := x.describeRecoveryPoint(); kept != "" {
		x.addEffect("%s", kept)
	}
	x.describeOtherFields("the service", r, "status", "cert")
}

// describeRecoveryPoint describes what is left of the previous service, if this entry has the vote
// or the approvals that end a recovery.
func (x *entryCheck) describeRecoveryPoint() string {
	before, now := x.serviceInfo(x.rowBefore), x.serviceInfo(x.rowAfter)
	start, err := ledger.ParseTxID(now.CurrentServiceCreateTxID)
	decided := x.accepted || x.event.Kind == ApprovedOpening
	if !decided || before.Status != tables.ServiceRecovering || now.Status == before.Status ||
		err != nil {
		return ""
	}
	return fmt.Sprintf("the recovery keeps the transactions up to seqno %d; any later ones of the previous service are lost", start.Seqno-1)
}

// isRecoveryRestart reports whether a recovery follows one that was never finished.
func (x *entryCheck) isRecoveryRestart(before, now *tables.ServiceInfo) bool {
	return x.id.Seqno > 1 && now.Status == tables.ServiceRecovering &&
		before.CurrentServiceCreateTxID != now.CurrentServiceCreateTxID
}

// formatCertificate names the certificate of a service, its authority or a node by its key.
func formatCertificate(pem string) string {
	cert, err := keys.ParseCertPEM([]byte(strings.TrimRight(pem, "\x00")))
	if err != nil {
		return "not readable"
	}
	return fmt.Sprintf("%s, valid to %s", shortID(keys.CertKeyID(cert)),
		cert.NotAfter.UTC().Format("2006-01-02 15:04:05Z"))
}

func (x *entryCheck) describeConstitution(r *rowChange) {
	var text string
	if r.after == nil || !x.decodeRow(tables.Constitution, "", r.after, &text) {
		x.addDiscrepancy("the constitution is gone")
		return
	}
	x.addEffect("constitution %s: %s, %s", r.chooseVerb("set", "changed", ""),
		escape.Plural(strings.Count(text, "\n")+1, "line", "lines"),
		formatFingerprint([]byte(text)))
}

func (x *entryCheck) describeConfig(r *rowChange) {
	if _, err := jsondoc.Parse(r.after); err != nil {
		x.addDiscrepancy("the service's configuration cannot be read: %v", err)
		return
	}
	x.describeFields("configuration", r, nil)
}

// describeOtherFields describes what a vote changes in a row, apart from the fields that were
// described already.
func (x *entryCheck) describeOtherFields(subject string, r *rowChange, described ...string) {
	if x.accepted && r.before != nil {
		x.describeFields(subject, r, described)
	}
}

// describeFields adds an effect for each changed field of a row that is a JSON object.
func (x *entryCheck) describeFields(subject string, r *rowChange, except []string) {
	before, _ := jsondoc.Parse(r.before) // absent, or reported when it was written
	now, _ := jsondoc.Parse(r.after)
	old := map[string]string{}
	for _, m := range before.Members() {
		old[m.Name] = string(m.Value.Append(nil))
	}
	for _, m := range now.Members() {
		value := string(m.Value.Append(nil))
		if value != old[m.Name] && !slices.Contains(except, m.Name) {
			x.addEffect("%s: %s is %s", subject, m.Name, value)
		}
		delete(old, m.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if !slices.Contains(except, name) {
			x.addEffect("%s: %s is removed", subject, name)
		}
	}
}

func (x *entryCheck) describeNodeInfo(r *rowChange) {
	var before, now tables.NodeInfo
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if r.after == nil {
		x.addEffect("node %s is removed: the one%s", shortID(r.key), x.describeNode(&before))
		return
	}
	if !x.decodeRow(tables.NodesInfo, r.key, r.after, &now) {
		return
	}
	if before.Status != now.Status {
		x.addEffect("node %s is %s: the one%s", shortID(r.key), now.Status, x.describeNode(&now))
	}
	if now.RetiredCommitted && !before.RetiredCommitted {
		x.addEffect("node %s may be stopped: its retirement is committed", shortID(r.key))
	}
	if string(before.NodeData) != string(now.NodeData) {
		x.addEffect("node %s: data %s", shortID(r.key), now.NodeData)
	}
	x.describeOtherFields("node "+shortID(r.key), r,
		"status", "retired_committed", "node_data", "ledger_secret_seqno")
}

func (x *entryCheck) describeNodeCert(r *rowChange) {
	if r.after != nil {
		x.addEffect("node %s: certificate %s", shortID(r.key), formatCertificate(string(r.after)))
	}
}

func (x *entryCheck) describeShares(r *rowChange) {
	var shares tables.RecoveryShares
	if r.after == nil || !x.decodeRow(tables.RecoverySharesTable, "", r.after, &shares) {
		return
	}
	x.addEffect("recovery shares dealt to %s",
		escape.Plural(len(shares.EncryptedShares), "member", "members"))
	for _, id := range slices.Sorted(maps.Keys(shares.EncryptedShares)) {
		var m tables.MemberInfo
		if b, ok := x.rowAfter(tables.MembersInfo, id); ok {
			_ = jsondoc.Unmarshal(b, &m) // reported when it was written
		}
		// a later action of the same proposal may ask the member for a new acknowledgement
		renewed := x.accepted && x.wasActive(id) && m.Status == tables.MemberAccepted
		if m.Status != tables.MemberActive && !renewed {
			x.addDiscrepancy("a recovery share is dealt to %s, who is no active member",
				shortID(id))
		}
	}
}

func (x *entryCheck) describeSubmittedShare(r *rowChange) {
	if r.after == nil {
		return
	}
	if x.event.Kind == Service {
		x.event.Kind = RecoveryShare
		x.setRequester(r.key)
	}
	x.addEffect("member %s submitted a recovery share", x.memberName(r.key))
}

func (x *entryCheck) describeRecoveryType(r *rowChange) {
	x.addEffect("the way back to the old secrets: %s", r.after)
}

// statusBefore returns the service's status before this entry.
func (x *entryCheck) statusBefore() tables.ServiceStatus {
	return x.serviceInfo(x.rowBefore).Status
}
