package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/jsondoc"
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

// effects describes every change of the tables above.
func (x *entry) effects() {
	for _, e := range effectsOf {
		rows := x.rows(e.table)
		if len(rows) > fewRows && (e.table == tables.EndpointsTable ||
			e.table == tables.ModulesTable) {
			x.manyRows(e.table, rows)
			continue
		}
		for _, r := range rows {
			e.tell(x, &r)
		}
	}
}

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

// rows returns the rows of a table that really change.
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
		if before, ok := x.old(table, string(k)); ok {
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
	before, _ := jsondoc.Parse(r.before)
	now, err := jsondoc.Parse(r.now)
	if err != nil {
		x.wrong("the service's configuration cannot be read: %v", err)
		return
	}
	for _, m := range now.Members() {
		if old, ok := before.Lookup(m.Name); !ok ||
			string(old.Append(nil)) != string(m.Value.Append(nil)) {
			x.effect("configuration: %s is %s", m.Name, m.Value.Append(nil))
		}
	}
}

func (x *entry) nodeEffect(r *row) {
	var before, now tables.NodeInfo
	if r.now == nil {
		x.effect("node %s is removed", short(r.key))
		return
	}
	if !x.decode(tables.NodesInfo, r.key, r.now, &now) {
		return
	}
	if r.before != nil {
		_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
	}
	if before.Status != now.Status {
		x.effect("node %s%s is %s", short(r.key),
			pick(r.before == nil, address(&now), ""), now.Status)
	}
	if now.RetiredCommitted && !before.RetiredCommitted {
		x.effect("node %s may be stopped: its retirement is committed", short(r.key))
	}
	if string(before.NodeData) != string(now.NodeData) {
		x.effect("node %s: data %s", short(r.key), now.NodeData)
	}
}

func address(n *tables.NodeInfo) string {
	if n.PubHost == "" {
		return ""
	}
	return " at " + n.PubHost + ":" + n.PubPort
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
