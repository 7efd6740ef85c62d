// undone.go says which decisions of the members a recovery from an older copy takes back. It does
// no I/O.

package recoveryplan

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
	"concordat/ledger/keys"
)

// Undone is what a recovery takes back, as another ledger shows.
type Undone struct {
	// KeptEnd is the last transaction that the recovery keeps, and SourceEnd that of Source.
	KeptEnd   string `json:"kept_to"`
	Source    string `json:"source"`
	SourceEnd string `json:"source_to"`
	// BringsBack has what was removed or replaced since, and Drops what was added.
	BringsBack []string `json:"brings_back"`
	Drops      []string `json:"drops"`
}

// maxLines bounds each of the two lists for a person.
const maxLines = 30

// Lines returns the text for a person, none for nil.
func (u *Undone) Lines() []string {
	if u == nil {
		return nil
	}
	lines := []string{escape.Line(fmt.Sprintf(
		"WARNING: %s goes on to %s, and a recovery that ends at %s undoes what was decided since:",
		u.Source, u.SourceEnd, u.KeptEnd))}
	add := func(verb string, list []string) {
		for _, what := range list[:min(len(list), maxLines)] {
			lines = append(lines, escape.Line("  it "+verb+" "+what))
		}
		if more := len(list) - maxLines; more > 0 {
			lines = append(lines, fmt.Sprintf("  it %s %d more", verb, more))
		}
	}
	add("brings back", u.BringsBack)
	add("drops", u.Drops)
	return append(lines, "  recover from a newer copy if there is one, or else vote on these again as soon as the service is open")
}

// codeTables list what nodes may run.
var codeTables = []string{
	tables.NodesCodeIDs, tables.NodesVirtualMeasurements, tables.NodesVirtualHostData,
	tables.NodesSNPMeasurements, tables.NodesSNPHostData,
}

// ruleTables are those of which a person is told only that they differ, and in these words.
var ruleTables = map[string]string{
	tables.Constitution:         "constitution",
	tables.ServiceConfigTable:   "recovery threshold or configuration of the service",
	tables.ModulesTable:         "application",
	tables.EndpointsTable:       "application",
	tables.BuiltinAppTable:      "application",
	tables.ModelsTable:          "list of models",
	tables.DisclosuresTable:     "list of grants to readers of private tables",
	tables.JWTIssuersTable:      "list of token issuers",
	tables.CACertBundlesTable:   "list of authorities of token issuers",
	tables.OrgAuthoritiesTable:  "list of authorities of organisations",
	tables.RevocationsTable:     "list of revoked certificates: organisations must send theirs again",
	tables.UsersInfo:            "data of users, such as their roles",
	tables.NodesReplacement:     "list of operators whose nodes need no vote",
	tables.FollowerKeyRuleTable: "rule for the keys of followers",
	tables.ClosedServiceTable:   "rule on what unauthorised clients may read",
	tables.PostQuantumTable:     "rule that seals secrets for hybrid keys only",
	tables.ReadersTable:         "list of readers of the ledger",
	tables.RecoveryApproval:     "rule for approvals of recoveries",
	tables.NodesSNPTCB:          "rule for firmware",
	tables.NodesSNPUVM:          "rule for firmware",
	tables.NodesIntelTCB:        "rule for firmware",
}

// namedTables are those whose rows are told one by one.
var namedTables = append([]string{
	tables.MembersInfo, tables.MembersEncryption, tables.UsersCerts, tables.NodesInfo,
	tables.AuthorityTable, tables.FollowerKeysTable, tables.UsersOverlaps, keyring.PublicTable,
}, codeTables...)

// governanceRows has what a part of a ledger wrote last to these tables.
type governanceRows struct {
	// tables has nil for a removed row, and only the digest of a row of ruleTables.
	tables map[string]map[string][]byte
	// isWhole is true if the part is all from the first entry on, so that no other row exists.
	isWhole bool
}

func newGovernanceRows() *governanceRows {
	return &governanceRows{tables: map[string]map[string][]byte{}}
}

func (g *governanceRows) put(table, key string, value []byte) {
	if g.tables[table] == nil {
		g.tables[table] = map[string][]byte{}
	}
	g.tables[table][key] = value
}

func (g *governanceRows) apply(writes ledger.WriteSet) {
	for _, m := range writes {
		_, isRule := ruleTables[m.Name]
		if !isRule && !slices.Contains(namedTables, m.Name) {
			continue
		}
		for _, key := range m.Removes {
			g.put(m.Name, string(key), nil)
		}
		for _, w := range m.Writes {
			if m.Name == keyring.PublicTable && !isKeyringRow(w) {
				continue
			}
			value := w.Value
			if isRule {
				sum := sha256.Sum256(value)
				value = sum[:]
			}
			g.put(m.Name, string(w.Key), append([]byte{}, value...))
		}
	}
}

// overlay takes the rows of a later part.
func (g *governanceRows) overlay(later *governanceRows) {
	for table, rows := range later.tables {
		for key, value := range rows {
			g.put(table, key, value)
		}
	}
}

// rowChange is a row that differs at the end of a recovered ledger and of a longer one.
type rowChange struct {
	key      string
	old, new []byte // nil for no row; old is also nil if it is unknown
}

// comparison has the rows that a recovery keeps, and those of the longer ledger.
type comparison struct {
	kept, later, now *governanceRows
	Undone
}

// compareRows compares the rows of a recovered ledger with what was written after it.
func compareRows(kept, later *governanceRows) *Undone {
	c := &comparison{kept: kept, later: later, now: newGovernanceRows()}
	c.BringsBack, c.Drops = []string{}, []string{}
	c.now.overlay(kept)
	c.now.overlay(later)
	c.compareMembers()
	c.compareFollowerKeys()
	c.compareNodes()
	c.compareAuthority()
	for _, table := range codeTables {
		c.compareSet(table, func(key string, _ []byte) string { return "the code " + printKey(key) })
	}
	c.compareRules()
	c.compareErasures()
	c.compareOverlaps()
	c.compareSet(tables.UsersCerts, describeUser) // last, since they may be many
	return &c.Undone
}

// listChanges returns the rows of a table that differ, in the order of their keys.
func (c *comparison) listChanges(table string) (list []rowChange) {
	for _, key := range slices.Sorted(maps.Keys(c.later.tables[table])) {
		old, isKnown := c.kept.tables[table][key]
		now := c.later.tables[table][key]
		if !isKnown && !c.kept.isWhole || (old == nil) != (now == nil) || !bytes.Equal(old, now) {
			list = append(list, rowChange{key, old, now})
		}
	}
	return list
}

// compareSet notes the rows of a table that were removed or added.
func (c *comparison) compareSet(table string, describe func(key string, row []byte) string) {
	for _, r := range c.listChanges(table) {
		if r.new == nil {
			c.BringsBack = append(c.BringsBack, describe(r.key, r.old))
		} else if r.old == nil && c.kept.isWhole {
			c.Drops = append(c.Drops, describe(r.key, r.new))
		}
	}
}

func (c *comparison) compareMembers() {
	c.compareSet(tables.MembersInfo, describeMember)
	for _, r := range c.listChanges(tables.MembersEncryption) {
		if member := c.now.tables[tables.MembersInfo][r.key]; member != nil && r.old != nil {
			c.BringsBack = append(c.BringsBack,
				"the earlier recovery key of "+describeMember(r.key, member))
		}
	}
}

// compareErasures gives an upper bound: only the private ledger tells which generations of the
// keyring erased a subject.
func (c *comparison) compareErasures() {
	readGeneration := func(g *governanceRows) uint64 {
		row := g.tables[keyring.PublicTable][keyring.GenerationKey]
		generation, _ := strconv.ParseUint(string(row), 10, 64) // 0 without a row
		return generation
	}
	kept, later := readGeneration(c.kept), readGeneration(c.later)
	if later > kept && (kept > 0 || !c.kept.isWhole) {
		c.BringsBack = append(c.BringsBack, fmt.Sprintf("the data of up to %s, unless a node gets a keyring from after the erasure: let the app erase again",
			escape.Plural(later-kept, "erased subject", "erased subjects")))
	}
}

// compareFollowerKeys notes the keys that members have replaced or ended, as after a theft.
func (c *comparison) compareFollowerKeys() {
	for _, r := range c.listChanges(tables.FollowerKeysTable) {
		var old tables.FollowerKey
		if json.Unmarshal(r.old, &old) == nil && old.Cert != "" {
			c.BringsBack = append(c.BringsBack, "the earlier follower's key of "+
				describeMember(r.key, c.kept.tables[tables.MembersInfo][r.key]))
		}
	}
}

// compareOverlaps notes the former certificates of users that have ended.
func (c *comparison) compareOverlaps() {
	for _, r := range c.listChanges(tables.UsersOverlaps) {
		var old tables.UserOverlap
		if json.Unmarshal(r.old, &old) == nil {
			c.BringsBack = append(c.BringsBack, fmt.Sprintf("the former certificate of %s, until %.25s",
				describeUser(old.ID, []byte(old.Cert)), old.Until))
		}
	}
}

// compareNodes notes the seats that were given up. A node that another one of its operator has
// replaced is left out, as after each restart.
func (c *comparison) compareNodes() {
	seated := map[string]bool{}
	for _, row := range c.now.tables[tables.NodesInfo] {
		if n := parseNode(row); n.Status == tables.NodeTrusted && n.Operator != "" {
			seated[n.Operator] = true
		}
	}
	for _, r := range c.listChanges(tables.NodesInfo) {
		old, now := parseNode(r.old), parseNode(r.new)
		wasTrusted := old.Status == tables.NodeTrusted ||
			r.old == nil && !c.kept.isWhole && now.Status != tables.NodePending
		operator := cmp.Or(old.Operator, now.Operator)
		if wasTrusted && now.Status != tables.NodeTrusted && !seated[operator] {
			c.BringsBack = append(c.BringsBack,
				fmt.Sprintf("the seat of node %.8s%s", r.key, c.describeOwner(operator)))
		}
	}
}

// describeOwner returns "" unless a member of the recovered ledger has that operator.
func (c *comparison) describeOwner(operator string) string {
	for id, row := range c.kept.tables[tables.MembersInfo] {
		if operator != "" && parseMember(id, row).OperatorID == operator {
			return " of " + describeMember(id, row)
		}
	}
	return ""
}

// compareAuthority looks only at the key, since each renewal and recovery writes the row.
func (c *comparison) compareAuthority() {
	keyOf := func(row []byte) string {
		var certs tables.AuthorityCerts
		_ = json.Unmarshal(row, &certs) // another row names no authority
		if cert, err := keys.ParseCertPEM([]byte(certs.Cert)); err == nil {
			return keys.CertKeyID(cert)
		}
		return ""
	}
	for _, r := range c.listChanges(tables.AuthorityTable) {
		if old := keyOf(r.old); old != "" && old != keyOf(r.new) {
			c.BringsBack = append(c.BringsBack, fmt.Sprintf(
				"the earlier certificate authority %.8s, which clients with only the newer ca_cert.pem refuse", old))
		}
	}
}

func (c *comparison) compareRules() {
	var changed []string
	for table, words := range ruleTables {
		if len(c.listChanges(table)) > 0 {
			changed = append(changed, "the earlier "+words)
		}
	}
	slices.Sort(changed)
	c.BringsBack = append(c.BringsBack, slices.Compact(changed)...)
}

func parseNode(row []byte) (n tables.NodeInfo) {
	_ = json.Unmarshal(row, &n) // another row is no trusted node
	return n
}

func parseMember(id string, row []byte) organisation.Organisation {
	var m tables.MemberInfo
	_ = json.Unmarshal(row, &m) // another row names nobody
	return organisation.FromMember(id, m.MemberData)
}

func describeMember(id string, row []byte) string {
	if name := parseMember(id, row).Name; name != "" {
		return fmt.Sprintf("member %.64s (%.8s)", name, id)
	}
	return fmt.Sprintf("member %.8s", id)
}

func describeUser(id string, row []byte) string {
	var text string
	if json.Unmarshal(row, &text) != nil {
		text = string(row)
	}
	if cert, err := keys.ParseCertPEM([]byte(text)); err == nil && cert.Subject.CommonName != "" {
		return fmt.Sprintf("user %.64s (%.8s)", cert.Subject.CommonName, id)
	}
	return fmt.Sprintf("user %.8s", id)
}

// printKey returns a key as it is if it is text, and else in hex.
func printKey(key string) string {
	if strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' }) {
		key = hex.EncodeToString([]byte(key))
	}
	return fmt.Sprintf("%.96s", key)
}
