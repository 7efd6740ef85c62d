package gov

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/governance/certs"
	"concordat/governance/organisation"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/roster"
)

func (a app) membersCmd() *cobra.Command {
	var former organisation.FormerList
	fetch := func(c *client.Client, ctx context.Context) ([]client.MemberInfo, error) {
		former, _ = roster.FetchFormer(ctx, c) // CCF's nodes do not tell
		return c.Members(ctx)
	}
	footer := func(w io.Writer) { writeFormer(w, former) }
	return newListCmd(a, "members", []string{"ID", "STATUS", "NAME", "RECOVERY", "DATA"}, footer,
		fetch, func(m client.MemberInfo) []string {
			name := client.NameIn(m.Cert)
			if o := organisation.FromMember(m.ID, m.Data); o.Recorded {
				name = o.Name
			}
			data := formatData(organisation.OtherData(m.Data))
			return []string{m.ID, m.Status, name, m.Role, data}
		})
}

// writeFormer adds a second table, if anybody has left.
func writeFormer(w io.Writer, list organisation.FormerList) {
	if len(list) == 0 {
		return
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "\nFORMER MEMBER\tNAME\tWHY\tWHEN\tPROPOSAL")
	for _, f := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", escape.Line(f.MemberID), f.Label(),
			escape.Line(string(f.Why)), escape.Line(f.Left),
			escape.Line(cmdutil.ShortID(f.ProposalID)))
	}
	_ = t.Flush() // w keeps the error
}

func (a app) usersCmd() *cobra.Command {
	head := []string{"ID", "NAME", "DATA", "VALID UNTIL", "ACCOUNT"}
	return newListCmd(a, "users", head, nil, (*client.Client).Users,
		func(u client.UserInfo) []string {
			var row struct {
				Data json.RawMessage `json:"user_data"`
			}
			// a constitution may keep something else there, which is left out
			_ = json.Unmarshal(u.Data, &row)
			return []string{
				u.ID, client.NameIn(u.Cert), formatData(row.Data),
				formatUserExpiry(u.Cert, time.Now()), formatAccount(&u, time.Now()),
			}
		})
}

// formatAccount returns a user's account, and the former certificate while that lasts.
func formatAccount(u *client.UserInfo, now time.Time) string {
	account := cmp.Or(u.Account, "its id")
	if u.Former == nil || !now.Before(u.Former.Until) {
		return account
	}
	return account + " (certificate " + cmdutil.ShortID(u.Former.ID) +
		" lasts until this one is used, or " + u.Former.Until.UTC().Format(time.RFC3339) + ")"
}

// formatUserExpiry returns the last day of a certificate, and its state if that needs action.
func formatUserExpiry(pem string, now time.Time) string {
	cert, ok := certs.ParseUser([]byte(pem))
	if !ok {
		return "unknown"
	}
	day := cert.Window.NotAfter.UTC().Format(time.DateOnly)
	if w := certs.Check(cert, now); w != nil {
		return day + " (" + strings.ReplaceAll(string(w.State), "_", " ") + ")"
	}
	return day
}

func (a app) nodesCmd() *cobra.Command {
	var counts nodeCounts
	c := newListCmd(a, "nodes", []string{"ID", "STATUS", "ADDRESSES", "OWNER", "DATA"}, nil,
		counts.fetchOwnedNodes, func(n ownedNode) []string {
			var at []string
			for _, name := range slices.Sorted(maps.Keys(n.Interfaces)) {
				at = append(at, n.Interfaces[name].Address)
			}
			return []string{n.ID, n.Status, strings.Join(at, ","), n.Owner, formatData(n.Data)}
		})
	counts.addFlags(c)
	return c
}

// newListCmd returns a command that lists members, users or nodes of the service. Its footer may
// be nil.
func newListCmd[T any](a app, what string, head []string, footer func(io.Writer),
	fetch func(*client.Client, context.Context) ([]T, error), row func(T) []string) *cobra.Command {
	var f cmdutil.ServiceFlags
	c := &cobra.Command{
		Use:     what,
		Short:   "List the service's " + what,
		Example: "  concordat gov " + what,
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			service, err := f.Connect()
			if err != nil {
				return err
			}
			list, err := fetch(service, c.Context())
			if err != nil {
				return err
			}
			if list == nil {
				list = []T{} // prints as [], not as null
			}
			return a.Print(list, func(w io.Writer) {
				if len(list) == 0 {
					fmt.Fprintf(w, "The service has no %s.\n", what)
					return
				}
				t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
				fmt.Fprintln(t, strings.Join(head, "\t"))
				for _, v := range list {
					cells := row(v)
					for i, cell := range cells {
						cells[i] = escape.Line(cell)
					}
					fmt.Fprintln(t, strings.Join(cells, "\t"))
				}
				_ = t.Flush() // w keeps the error
				if footer != nil {
					footer(w)
				}
			})
		},
	}
	f.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	return c
}

// formatData returns the data of a member, user or node, on one line.
func formatData(text json.RawMessage) string {
	var b bytes.Buffer
	if len(text) == 0 || string(text) == "null" || json.Compact(&b, text) != nil {
		return ""
	}
	return action.Clip(b.String())
}
