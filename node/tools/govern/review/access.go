// access.go has the warnings that follow from the text of a proposal alone, about who could read
// and who could not. They do not depend on the release of the node that makes the preview.

package review

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/features"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/govern/roster"
)

// Codes of those warnings.
const (
	// WeakApp: an app lacks one of the safe settings.
	WeakApp = "WeakApp"
	// ReaderAdded: one more key could read what a closed service keeps from strangers.
	ReaderAdded = "ReaderAdded"
	// TablesDisclosed: a reader could have private tables.
	TablesDisclosed = "TablesDisclosed"
	// CutOff: the service would be closed to clients that it serves today.
	CutOff = "CutOff"
)

func warnOfAccess(ctx context.Context, service *client.Client,
	text []byte) (list []client.Warning) {
	p, _ := action.ParseProposal(text) // a text that is not JSON has no actions
	var names, readers []string
	for i, proposed := range p.Actions {
		name, _ := proposed.Name()
		args := proposed.Args()
		subject, _ := args.Get("name").Str()
		warn := func(code, sentence string) {
			list = append(list, client.Warning{Code: code, Text: sentence, Action: i + 1})
		}
		weaknesses := appdefaults.BuiltinWeaknesses(name, args)
		switch names = append(names, name); name {
		case "set_js_app":
			weaknesses = appdefaults.Weaknesses(args.Get("bundle").Get("metadata"))
		case "set_reader":
			readers = append(readers, subject)
			warn(ReaderAdded, "The reader "+action.FormatName(subject)+" could copy the encrypted ledger, and read metrics, users, members, proposals and code.")
		case "set_disclosure":
			warn(TablesDisclosed, "The reader of the grant "+action.FormatName(subject)+" could read private tables, without the application.")
		}
		if len(weaknesses) > 0 {
			warn(WeakApp, "The application lacks safe settings: "+strings.Join(weaknesses, "; ")+".")
		}
	}
	closes, upgrades := slices.Contains(names, "set_closed_service"), slices.Contains(names, "set_code_upgrade")
	if closes || upgrades {
		list = append(list, warnOfClosing(ctx, service, closes, readers)...)
	}
	return list
}

// warnOfClosing says who keeps access and who loses it, if a proposal closes the service, or brings
// a closed one the first program that closes more than files and metrics.
func warnOfClosing(ctx context.Context, service *client.Client, closes bool,
	readers []string) []client.Warning {
	var rule struct {
		Closed  bool
		Readers map[string]any
	}
	var upgrade nodeapi.Upgrade
	_ = service.GetJSON(ctx, "/node/service/readers", &rule) // the worst case is then told
	_ = service.GetJSON(ctx, nodeapi.UpgradePath, &upgrade)
	hasOldSeat := slices.ContainsFunc(upgrade.Nodes, func(seat nodeapi.SeatProgram) bool {
		return features.IsNewerThan(features.ClosedGovernance, seat.Version)
	})
	if rule.Closed && !hasOldSeat || !rule.Closed && !closes {
		return nil
	}
	text := "Only these would keep access: " + describeReaders(ctx, service,
		append(readers, slices.Sorted(maps.Keys(rule.Readers))...)) + "."
	if !rule.Closed {
		text += " Cut off with the vote: Prometheus, auditors, backups and followers that have none of their keys."
	}
	when := " Cut off too:"
	if hasOldSeat {
		when = " Cut off once all nodes run the new code:"
	}
	users, _ := service.Users(ctx) // their number only illustrates
	text += fmt.Sprintf("%s clients of TLS 1.2, and all others who read users, members or proposals, such as CCF's tools without a client certificate, and the service's %s. Users keep the application and its code. set_reader admits one more key.",
		when, escape.Plural(len(users), "user", "users"))
	return []client.Warning{{Code: CutOff, Text: text}}
}

func describeReaders(ctx context.Context, service *client.Client, readers []string) string {
	members, _ := service.Members(ctx) // the sentence holds without their names
	var names []string
	for _, m := range members {
		names = append(names, roster.Name(m))
	}
	text := "the members (" + strings.Join(names, ", ") + ") with their followers and operators"
	if len(readers) == 0 {
		return text + ", since there is no voted reader"
	}
	for i, name := range readers {
		readers[i] = action.FormatName(name)
	}
	return text + ", and the readers " + strings.Join(readers, ", ")
}
