package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// row is the change of one row by an entry. A missing row is nil.
type row struct {
	key         string
	before, now []byte
}

func (r *row) verb(set, changed, removed string) string {
	switch {
	case r.now == nil:
		return removed
	case r.before == nil:
		return set
	}
	return changed
}

// effectsOf describes changes of tables for people, in this order.
var effectsOf = []struct {
	table string
	tell  func(x *entry, r *row)
}{
	{tables.ServiceInfoTable, (*entry).serviceEffect},
	{tables.Constitution, (*entry).constitutionEffect},
	{tables.ServiceConfigTable, (*entry).configEffect},
	{tables.MembersCerts, func(x *entry, r *row) { x.person("member", r) }},
	{tables.MembersEncryption, (*entry).encryptionEffect},
	{tables.MembersInfo, (*entry).memberEffect},
	{tables.UsersCerts, func(x *entry, r *row) { x.person("user", r) }},
	{tables.UsersInfo, (*entry).userEffect},
	{tables.NodesInfo, (*entry).nodeEffect},
	{tables.NodesEndorsedCerts, (*entry).nodeCertEffect},
	{tables.NodesCodeIDs, item("code id", false)},
	{tables.NodesVirtualMeasurements, item("virtual measurement", false)},
	{tables.NodesVirtualHostData, item("virtual host data", false)},
	{tables.NodesSNPMeasurements, item("SEV-SNP measurement", false)},
	{tables.NodesSNPHostData, item("SEV-SNP host data", false)},
	{tables.NodesSNPUVM, item("SEV-SNP UVM endorsement", true)},
	{tables.NodesSNPTCB, item("SEV-SNP TCB version", true)},
	{tables.NodesIntelTCB, item("accepted Intel platform", true)},
	{tables.NodesReplacement, single("rule for the places of dead nodes")},
	{tables.ReplacementTable, (*entry).replacementEffect},
	{tables.CertificateRenewal, single("rule for certificates that end")},
	{tables.RenewalTable, (*entry).renewalEffect},
	{tables.ModelsTable, item("model", true)},
	{tables.RootRecording, single("rule for the roots that members record")},
	{tables.EndpointsTable, item("endpoint", false)},
	{tables.ModulesTable, item("module", false)},
	{tables.JSRuntimeOptions, single("JavaScript runtime options")},
	{tables.CACertBundlesTable, item("CA bundle", false)},
	{tables.JWTIssuersTable, item("JWT issuer", true)},
	{tables.JWTKeysTable, item("JWT key", false)},
	{tables.JWTKeysCerts, item("JWT key", false)},
	{tables.PreviousServiceIdentityTable, func(x *entry, _ *row) { x.effect("the identity of the previous service is recorded") }},
	{tables.EncryptedSecretsTable, (*entry).secretEffect},
	{tables.RecoverySharesTable, (*entry).sharesEffect},
	{tables.SubmittedSharesTable, (*entry).submittedEffect},
	{tables.LastRecoveryTypeTable, (*entry).recoveryTypeEffect},
}

// effects describes every change of the tables above, and every other one that a vote makes.
func (x *entry) effects() {
	for _, e := range effectsOf {
		x.tableEffects(e.table, e.tell)
	}
	for _, m := range x.ws {
		if _, known := tables.Find(m.Name); x.accepted && !known {
			x.tableEffects(m.Name, item("table "+cutKey(m.Name)+": row", true))
		}
	}
}

// tableEffects tells the changed rows of a table. A row that its lines do not show in full becomes
// a detail of the event.
func (x *entry) tableEffects(table string, tell func(*entry, *row)) {
	rows := x.rows(table)
	if len(rows) > fewRows && (table == tables.EndpointsTable || table == tables.ModulesTable) {
		x.manyRows(table, rows)
		tell = func(*entry, *row) {}
	}
	var details []Detail
	for _, r := range rows {
		told := len(x.event.Effects)
		tell(x, &r)
		_, onlyNamed := detailTitles[table]
		onlyNamed = onlyNamed && (x.accepted || x.id.Seqno == 1) && len(r.before)+len(r.now) > 0
		if onlyNamed || len(r.key) > maxValue ||
			slices.ContainsFunc(x.event.Effects[told:], truncated) {
			details = append(details, r.detail(table))
		}
	}
	x.details(details...)
}

// truncated reports whether printable may have cut a line.
func truncated(line string) bool { return len(line) >= maxLine && strings.HasSuffix(line, "…") }

// fewRows is the number of an application's rows that are named one by one.
const fewRows = 4

func (x *entry) manyRows(table string, rows []row) {
	counts := map[string]int{}
	for _, r := range rows {
		counts[r.verb("set", "changed", "removed")]++
	}
	for _, verb := range []string{"set", "changed", "removed"} {
		if n := counts[verb]; n > 0 {
			x.effect("%d %s %s", n, pick(table == tables.ModulesTable, "modules", "endpoints"),
				verb)
		}
	}
}

// rows returns the rows of a table that really change. Of an application's table, whose state is
// not kept, it returns all that are written or removed.
func (x *entry) rows(table string) []row {
	m, _ := x.ws.Map(table)
	var out []row
	for _, w := range m.Writes {
		before, ok := x.old(table, string(w.Key))
		if ok && string(before) == string(w.Value) {
			continue
		}
		if ok && before == nil {
			before = []byte{}
		}
		out = append(out, row{string(w.Key), before, append([]byte{}, w.Value...)})
	}
	for _, k := range m.Removes {
		if before, ok := x.old(table, string(k)); ok || !framework(table) {
			out = append(out, row{key: string(k), before: append([]byte{}, before...)})
		}
	}
	slices.SortStableFunc(out, func(a, b row) int { return strings.Compare(a.key, b.key) })
	return out
}

// item describes tables whose rows are things with a name.
func item(what string, values bool) func(*entry, *row) {
	return func(x *entry, r *row) {
		text := fmt.Sprintf("%s %s %s", what, cutKey(r.key), r.verb("set", "changed", "removed"))
		if values && r.now != nil {
			text += ": " + string(r.now)
		}
		x.effect("%s", text)
	}
}

func single(what string) func(*entry, *row) {
	return func(x *entry, r *row) {
		x.effect("%s %s: %s", what, r.verb("set", "changed", "removed"), r.now)
	}
}

func cutKey(key string) string {
	if len(key) > maxValue {
		return cutText(key, maxValue)
	}
	return key
}

func (x *entry) person(what string, r *row) {
	pem := r.now
	if pem == nil {
		pem = r.before
	}
	x.effect("%s %s %s", what, who(certName(pem), r.key),
		r.verb("added", "has a new certificate", "removed"))
	if cert, err := keys.ParseCertPEM([]byte(strings.TrimRight(string(pem),
		"\x00"))); r.now != nil && (err != nil || keys.CertID(cert.Raw) != r.key) {
		x.wrong("the certificate recorded for %s %s is not the one of that id", what, short(r.key))
	}
}

func (x *entry) memberName(id string) string { return who(x.name(id), printable(id)) }

func (x *entry) encryptionEffect(r *row) {
	x.effect("member %s: encryption key %s", x.memberName(r.key),
		r.verb("set", "changed", "removed"))
}

func (x *entry) memberEffect(r *row) {
	var before, now tables.MemberInfo
	if r.now == nil || !x.decode(tables.MembersInfo, r.key, r.now, &now) {
		return // person describes the removal
	}
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if before.Status != now.Status {
		x.effect("member %s is %s", x.memberName(r.key), now.Status)
	}
	if before.RecoveryRole != now.RecoveryRole {
		x.effect("member %s: recovery role %s", x.memberName(r.key),
			pick(now.RecoveryRole == "", "not set", string(now.RecoveryRole)))
	}
	if string(before.MemberData) != string(now.MemberData) {
		x.effect("member %s: data %s", x.memberName(r.key), now.MemberData)
	}
	x.otherFields("member "+x.memberName(r.key), r, "status", "recovery_role", "member_data")
}

func (x *entry) userEffect(r *row) {
	text, ok := x.now(tables.UsersCerts, r.key)
	if !ok && r.now == nil {
		return // person describes the removal
	}
	x.effect("user %s: data %s", who(certName(text), printable(r.key)),
		pick(r.now == nil, "removed", string(r.now)))
}

func (x *entry) serviceEffect(r *row) {
	var before, now tables.ServiceInfo
	if r.now == nil || !x.decode(tables.ServiceInfoTable, "", r.now, &now) {
		x.wrong("the service is gone")
		return
	}
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if now.Status == tables.ServiceRecovering && before.Status != now.Status ||
		x.restarted(&before, &now) {
		x.event.Kind = Recovery
		x.effect("the service is recovered from its ledger, with a new identity: %s",
			identity(now.Cert))
	} else if before.Cert != now.Cert {
		x.effect("the service's certificate is %s: %s", pick(r.before == nil, "made", "renewed"),
			identity(now.Cert))
	}
	if before.Status != now.Status {
		x.effect("the service is %s", now.Status)
	}
	if kept := x.recoveryKeeps(); kept != "" {
		x.effect("%s", kept)
	}
	x.otherFields("the service", r, "status", "cert")
}

// recoveryKeeps tells what is left of the previous service, if this entry has the vote that ends a
// recovery.
func (x *entry) recoveryKeeps() string {
	before, now := x.service(x.old), x.service(x.now)
	start, err := ledger.ParseTxID(now.CurrentServiceCreateTxID)
	if !x.accepted || before.Status != tables.ServiceRecovering || now.Status == before.Status ||
		err != nil {
		return ""
	}
	return fmt.Sprintf("the recovery keeps the transactions up to seqno %d; any later ones of the previous service are lost", start.Seqno-1)
}

// restarted reports whether a recovery follows one that was never finished.
func (x *entry) restarted(before, now *tables.ServiceInfo) bool {
	return x.id.Seqno > 1 && now.Status == tables.ServiceRecovering &&
		before.CurrentServiceCreateTxID != now.CurrentServiceCreateTxID
}

func identity(pem string) string {
	cert, err := keys.ParseCertPEM([]byte(strings.TrimRight(pem, "\x00")))
	if err != nil {
		return "not readable"
	}
	return fmt.Sprintf("%s, valid to %s", short(keys.CertID(cert.Raw)),
		cert.NotAfter.UTC().Format("2006-01-02 15:04:05Z"))
}

func (x *entry) constitutionEffect(r *row) {
	var text string
	if r.now == nil || !x.decode(tables.Constitution, "", r.now, &text) {
		x.wrong("the constitution is gone")
		return
	}
	x.effect("constitution %s: %d lines, %s", r.verb("set", "changed", ""),
		strings.Count(text, "\n")+1, fingerprint([]byte(text)))
}

func (x *entry) configEffect(r *row) {
	if _, err := jsondoc.Parse(r.now); err != nil {
		x.wrong("the service's configuration cannot be read: %v", err)
		return
	}
	x.fields("configuration", r, nil)
}

// otherFields tells what a vote changes in a row, apart from the fields that were told already.
func (x *entry) otherFields(subject string, r *row, told ...string) {
	if x.accepted && r.before != nil {
		x.fields(subject, r, told)
	}
}

// fields tells the changes of a row that is a JSON object.
func (x *entry) fields(subject string, r *row, except []string) {
	before, _ := jsondoc.Parse(r.before) // absent, or reported when it was written
	now, _ := jsondoc.Parse(r.now)
	old := map[string]string{}
	for _, m := range before.Members() {
		old[m.Name] = string(m.Value.Append(nil))
	}
	for _, m := range now.Members() {
		value := string(m.Value.Append(nil))
		if value != old[m.Name] && !slices.Contains(except, m.Name) {
			x.effect("%s: %s is %s", subject, m.Name, value)
		}
		delete(old, m.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if !slices.Contains(except, name) {
			x.effect("%s: %s is removed", subject, name)
		}
	}
}

func (x *entry) nodeEffect(r *row) {
	var before, now tables.NodeInfo
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if r.now == nil {
		x.effect("node %s is removed: the one%s", short(r.key), x.aboutNode(&before))
		return
	}
	if !x.decode(tables.NodesInfo, r.key, r.now, &now) {
		return
	}
	if before.Status != now.Status {
		x.effect("node %s is %s: the one%s", short(r.key), now.Status, x.aboutNode(&now))
	}
	if now.RetiredCommitted && !before.RetiredCommitted {
		x.effect("node %s may be stopped: its retirement is committed", short(r.key))
	}
	if string(before.NodeData) != string(now.NodeData) {
		x.effect("node %s: data %s", short(r.key), now.NodeData)
	}
	x.otherFields("node "+short(r.key), r,
		"status", "retired_committed", "node_data", "ledger_secret_seqno")
}

func (x *entry) nodeCertEffect(r *row) {
	if r.now != nil {
		x.effect("node %s: certificate %s", short(r.key), identity(string(r.now)))
	}
}

func (x *entry) sharesEffect(r *row) {
	var shares tables.RecoveryShares
	if r.now == nil || !x.decode(tables.RecoverySharesTable, "", r.now, &shares) {
		return
	}
	x.effect("recovery shares dealt to %d members", len(shares.EncryptedShares))
	for _, id := range slices.Sorted(maps.Keys(shares.EncryptedShares)) {
		var m tables.MemberInfo
		if b, ok := x.now(tables.MembersInfo, id); ok {
			_ = jsondoc.Unmarshal(b, &m) // reported when it was written
		}
		// a later action of the same proposal may ask the member for a new acknowledgement
		renewed := x.accepted && x.active(id) && m.Status == tables.MemberAccepted
		if m.Status != tables.MemberActive && !renewed {
			x.wrong("a recovery share is dealt to %s, who is no active member", short(id))
		}
	}
}

func (x *entry) submittedEffect(r *row) {
	if r.now == nil {
		return
	}
	if x.event.Kind == Service {
		x.event.Kind = RecoveryShare
		x.by(r.key)
	}
	x.effect("member %s submitted a recovery share", x.memberName(r.key))
}

func (x *entry) recoveryTypeEffect(r *row) {
	x.effect("the way back to the old secrets: %s", r.now)
}

// statusBefore returns the service's status before this entry.
func (x *entry) statusBefore() tables.ServiceStatus { return x.service(x.old).Status }
