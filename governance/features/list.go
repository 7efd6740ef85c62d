// Package features says what a service uses that an earlier program would ignore or misread, and
// which nodes support it. Use follows from the tables, so members need not declare it. A node
// declares its support when it joins. See docs/spec/upgrade.md.
package features

import (
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// CompactResponses is the format in which the responses of idempotency keys have packed claims.
const CompactResponses = "compact_responses"

// These features take effect once each seat has them, so no seat is lost for the lack of one.
const (
	// ClosedGovernance is all that a closed service does beyond hiding its files and metrics.
	ClosedGovernance = "closed_governance"
	// DeferredAuthority is a new certificate authority that waits until a leaver is locked out.
	DeferredAuthority = "deferred_authority"
)

// Feature is one thing that an app or a rule can use.
type Feature struct {
	// Name is on the ledger, so it never changes. It has no blanks.
	Name string
	// Since is the first release that has it.
	Since string
	// isUsed reads only public tables. It may be nil for a feature that came before OldestPeer.
	// One of that release needs it still, for the trial of an upgrade to that release.
	isUsed func(*kv.Tx) bool
}

// all lists the features of this program. A name stays when its isUsed goes: a primary that still
// looks for the feature gives no seat to a node that does not declare it.
var all = []Feature{
	{"models", "0.2.0", nil},

	{"builtin_app", "0.3.0", nil},
	{"certificate_authority", "0.3.0", nil},
	{"recovery_approval", "0.3.0", nil},
	{"concordat-onnx/2", "0.3.0", nil},
	{"idempotency_key", "0.3.0", nil},
	{"concordat.kv", "0.3.0", nil},
	{"concordat.node", "0.3.0", nil},

	{"renew_user", "0.4.0", nil},
	{"move_node", "0.4.0", nil},
	{"reserved_seats", "0.4.0", nil},
	{"provable", "0.4.0", nil},
	{"web_globals", "0.4.0", nil},
	{"serve_events", "0.4.0", nil},
	{"scheduler", "0.4.0", nil},
	{"caller.account", "0.4.0", nil},
	{"concordat.now", "0.4.0", nil},
	{"concordat.schedule", "0.4.0", nil},
	{"concordat.events", "0.4.0", nil},

	{"signed_target", "0.5.0", nil},
	{"authority_overlap", "0.5.0", nil},
	{"user_overlap", "0.5.0", nil},
	{"follower_keys", "0.5.0", nil},
	{"disclosures", "0.5.0", nil},
	{"organisation_authority", "0.5.0", nil},
	{"org_cert", "0.5.0", nil},
	{"organisation_events", "0.5.0", nil},
	{"provable_events", "0.5.0", nil},
	{"recurring", "0.5.0", nil},
	{"concordat.jobs", "0.5.0", nil},
	{"time_zones", "0.5.0", nil},
	{"erasure", "0.5.0", nil},
	{"concordat.erasure", "0.5.0", nil},

	{"confidential", "0.6.0", nil},
	{"concordat.paddedJson", "0.6.0", nil},
	{"closed_service", "0.6.0", nil},
	{"alternative_names", "0.6.0", nil},
	{"hybrid_keys", "0.6.0", nil},
	{"post_quantum", "0.6.0", nil},

	// The compact rows themselves are no use of the feature: an earlier node refuses their repeats,
	// and misreads nothing. But it would take the sizes of an app that asks for them as malformed.
	{CompactResponses, "0.7.0", hasStoredBytes},

	{"token_audience", "0.8.0", anyRow(tables.EndpointsTable, namesAudience)},
	{ClosedGovernance, "0.8.0", isNeverUsed},
	{DeferredAuthority, "0.8.0", isNeverUsed},
}

// Used returns the names of the features that a state uses, and that some program may lack.
func Used(tx *kv.Tx) []string { return Support{}.Lacks(tx) }

// Since returns the first release with a feature, "" for one that this program does not know.
func Since(name string) string {
	if i := slices.IndexFunc(all, func(f Feature) bool { return f.Name == name }); i >= 0 {
		return all[i].Since
	}
	return ""
}

func anyRow(table string, matches func(row []byte) bool) func(*kv.Tx) bool {
	return func(tx *kv.Tx) (found bool) {
		tx.Map(table).ForEach(func(_, row []byte) bool {
			found = matches(row)
			return !found
		})
		return found
	}
}

func hasStoredBytes(tx *kv.Tx) bool {
	return slices.ContainsFunc(tables.AppTables, func(table string) bool {
		isCompact := func(row []byte) bool { return tables.PaddingOf(table, row).Stored > 0 }
		return anyRow(table, isCompact)(tx)
	})
}

func namesAudience(endpoint []byte) bool {
	doc, _ := jsondoc.Parse(endpoint) // no node serves a row that is not JSON
	audience, found := doc.Lookup("audience")
	return found && string(audience.Append(nil)) != "false"
}

func isNeverUsed(*kv.Tx) bool { return false }
