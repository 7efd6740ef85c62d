// amendment.go loads a proposed constitution, to say what it would take away. The member's own
// program does that, so the warnings are the same with nodes of every release.

package review

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
)

// Codes of the warnings about a proposed constitution.
const (
	// ConstitutionThrows: it does not load to its end.
	ConstitutionThrows = "ConstitutionThrows"
	// ActionsLost: it lacks actions that the one in force has.
	ActionsLost = "ActionsLost"
)

// checkConstitution refuses a proposal that would leave in force a constitution that does not load.
func checkConstitution(text []byte) error {
	if proposed := ParseCode(text).Constitution; proposed != nil {
		if fault := constitutions.Load(*proposed).Fault; fault != nil {
			return fault
		}
	}
	return nil
}

// warnOfAmendment compares what two constitutions really have. inForce is "" if it is unknown.
func warnOfAmendment(ctx context.Context, service *client.Client,
	inForce, proposed string) (list []client.Warning) {
	next := constitutions.Load(proposed)
	if next.Fault != nil {
		list = append(list, client.Warning{
			Code: ConstitutionThrows, Text: "The new constitution " + next.Fault.Describe(),
		})
	}
	lost := slices.DeleteFunc(slices.Clone(constitutions.Load(inForce).Actions), next.Has)
	if len(lost) == 0 {
		return list
	}
	text := fmt.Sprintf("The new constitution lacks %s that the service has today: %s.",
		escape.Plural(len(lost), "action", "actions"), listActions(lost))
	text += describeStuckRules(ctx, service, lost)
	if slices.ContainsFunc(constitutions.AddOnActions(),
		func(name string) bool { return slices.Contains(lost, name) }) {
		text += " `concordat gov constitution --upgrade FILE` prints a text with Concordat's actions after it."
	}
	return append(list, client.Warning{Code: ActionsLost, Text: text})
}

func listActions(names []string) string {
	const maxNames, maxNameBytes = 200, 80
	var list []string
	for _, name := range names[:min(len(names), maxNames)] {
		list = append(list, escape.Truncate(name, maxNameBytes))
	}
	if len(names) > maxNames {
		list = append(list, "and more")
	}
	return strings.Join(list, ", ")
}

// standingRules are the decisions that stay in force without the actions that change or end them.
// One is in force while its table has a row, and always if it has no table.
var standingRules = []struct{ name, table, actions string }{
	{"the constitution itself", "", "set_constitution"},
	{"the list of members", "", "set_member remove_member"},
	{"the list of nodes", "", "transition_node_to_trusted remove_node"},
	{"the list of users", tables.UsersCerts, "set_user remove_user"},
	{"the app", tables.EndpointsTable, "set_js_app remove_js_app"},
	{"the limits of scripts", tables.JSRuntimeOptions, "set_js_runtime_options"},
	{"the token issuers", tables.JWTIssuersTable, "set_jwt_issuer remove_jwt_issuer"},
	{"the replacement of nodes", tables.NodesReplacement, "set_node_replacement remove_node_replacement"},
	{"the renewal of certificates", tables.CertificateRenewal, "set_certificate_renewal remove_certificate_renewal"},
	{"the certificate authority", tables.AuthorityRequestTable, "set_certificate_authority remove_certificate_authority"},
	{"the approval of recoveries by followers", tables.RecoveryApproval, "set_recovery_approval remove_recovery_approval"},
	{"the keys of followers", tables.FollowerKeyRuleTable, "set_follower_keys remove_follower_keys"},
	{"the recording of roots", tables.RootRecording, "set_root_recording remove_root_recording"},
	{"the closing to unauthorised clients", tables.ClosedServiceTable, "set_closed_service remove_closed_service"},
	{"the list of readers", tables.ReadersTable, "set_reader remove_reader"},
	{"the disclosures", tables.DisclosuresTable, "set_disclosure remove_disclosure"},
	{"the organisations' authorities", tables.OrgAuthoritiesTable, "set_organisation_authority remove_organisation_authority"},
	{"the built-in application", tables.BuiltinAppTable, "set_builtin_app remove_builtin_app"},
	{"the models", tables.ModelsTable, "set_model remove_model"},
	{"the upgrade under way", tables.CodeUpgradeTable, "set_code_upgrade remove_code_upgrade"},
	{"the move of a node", tables.MovesTable, "move_node cancel_node_move"},
	{"the rule for erasure", erasureRule, "set_erasure accept_keyring_loss"},
}

// erasureRule stands for the rule that is a part of the service's configuration, and has no table.
const erasureRule = "set_erasure"

// describeStuckRules names the rules in force that the lost actions change or end.
func describeStuckRules(ctx context.Context, service *client.Client, lost []string) string {
	hasRows, err := fetchDecided(ctx, service)
	var stuck []string
	for _, rule := range standingRules {
		isLost := func(name string) bool { return slices.Contains(lost, name) }
		if (err != nil || hasRows[rule.table]) &&
			slices.ContainsFunc(strings.Fields(rule.actions), isLost) {
			stuck = append(stuck, rule.name)
		}
	}
	switch {
	case len(stuck) == 0:
		return ""
	case err != nil:
		return " The node does not tell which of these rules are in force, and members could no longer change or end them: " + strings.Join(stuck, ", ") + "."
	}
	return " These rules would stay in force, and members could no longer change or end them: " + strings.Join(stuck, ", ") + "."
}

// fetchDecided reports which tables have rows that members have voted in.
func fetchDecided(ctx context.Context, service *client.Client) (map[string]bool, error) {
	const version = "?api-version=2024-07-01"
	var overview struct {
		Decided []struct {
			Table string
			Rows  []struct{}
		}
	}
	var rules map[string]any
	err := service.GetJSON(ctx, "/gov/service/overview"+version, &overview)
	_ = service.GetJSON(ctx, "/gov/service/rules"+version, &rules) // CCF lacks it, and erases nothing
	hasRows := map[string]bool{"": true, erasureRule: rules[erasureRule] != nil}
	for _, t := range overview.Decided {
		hasRows[t.Table] = len(t.Rows) > 0
	}
	return hasRows, err
}
