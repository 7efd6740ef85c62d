package consortium

import (
	"context"
	"slices"
	"time"

	"concordat/governance/action"
	"concordat/governance/electorate"
	"concordat/governance/organisation"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

// ListUnrecorded returns the ids of those who were active before some changes, and whom the service
// has neither as members nor as former ones. They left under an earlier constitution.
func ListUnrecorded(changes []electorate.Change, present organisation.List,
	former organisation.FormerList) (ids []string) {
	for _, c := range changes {
		for _, id := range c.Former {
			if present.ByMember(id) == nil && former.ByMember(id) == nil {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// fetchUnrecorded returns those of whom the node knows. One that began with a snapshot knows few.
func fetchUnrecorded(ctx context.Context, c *client.Client, present organisation.List) []string {
	var report struct{ Electorate electorate.History }
	_ = c.GetJSON(ctx, "/gov/recovery/readiness?local=true", &report) // CCF's nodes do not tell
	former, _ := roster.FetchFormer(ctx, c)                           // nor this
	return ListUnrecorded(report.Electorate.Changes, present, former)
}

// CheckRemembers refuses a service whose constitution cannot record former members.
func CheckRemembers(ctx context.Context, c *client.Client) error {
	_, err := fetchState(ctx, c, action.RecordFormer)
	return err
}

// FormerRecords returns the steps that record those leavers whom the service does not remember.
func FormerRecords(leavers []founding.Leaver, known organisation.FormerList) (steps []Step) {
	for _, l := range leavers {
		if known.ByMember(l.MemberID) != nil || l.Cert == "" {
			continue
		}
		args := map[string]any{"cert": l.Cert, "why": l.Why, "left": l.Left.Format(time.RFC3339)}
		for field, value := range map[string]string{
			"name": l.Name, "encryption_pub_key": l.RecoveryKey, "operator_id": l.OperatorID,
			"operator_cert": l.OperatorCert,
		} {
			if value != "" {
				args[field] = value
			}
		}
		steps = append(steps, Step{action.RecordFormer, args})
	}
	return steps
}
