package operate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/roster"
)

// OpposeCommand returns `concordat node oppose`.
func OpposeCommand(base *cmdutil.App) *cobra.Command {
	r := leadRunner{App: base}
	var off bool
	c := &cobra.Command{
		Use:   "oppose NAME",
		Short: "Keep another organisation's node from being the primary",
		Long: "NAME is an organisation, or the beginning of a node's id. Once a majority of the nodes oppose its operator, they\n" +
			"transfer the leadership to another node, and do not give it back. That outlasts restarts, if your node has a ledger.state_directory.\n" + leadHelp,
		Example: "  concordat node oppose bob\n  concordat node oppose bob --off",
		Args:    cmdutil.ExactArgs(1, "the name of an organisation, or the id of a node"),
		RunE:    func(c *cobra.Command, args []string) error { return r.oppose(c, args[0], !off) },
	}
	r.addFlags(c)
	c.Flags().BoolVar(&off, "off", false, "let that node lead again")
	return c
}

func (r *leadRunner) oppose(c *cobra.Command, name string, opposed bool) error {
	var result struct {
		ID       string `json:"id"`
		NotSaved string `json:"not_saved,omitempty"`
		Opposed  bool   `json:"opposed"`
	}
	method, text := http.MethodDelete, "Your node no longer opposes %s.\n"
	if opposed {
		method, text = http.MethodPut, "Your node opposes %s as the primary. That takes effect once a majority of the nodes do.\n"
	}
	err := r.withNode(c, func(node *client.Client, url string) error {
		id, err := findOpposed(c.Context(), node, name)
		if err != nil {
			return err
		}
		return requestLead(c.Context(), node, url, method, "/node/opposed/"+id, &result)
	})
	if err != nil {
		return err
	}
	r.warnIfNotSaved(result.NotSaved)
	return r.Print(result, func(w io.Writer) { fmt.Fprintf(w, text, escape.Line(name)) })
}

// findOpposed returns the id of an operator, or of a node that has none. It needs no primary.
func findOpposed(ctx context.Context, node *client.Client, name string) (string, error) {
	nodes, err := node.Machines(ctx)
	if err != nil {
		return "", err
	}
	members, err := node.Members(ctx)
	if err != nil {
		return "", err
	}
	for _, o := range roster.FromLists(members, nodes) {
		if o.Name == name && o.OperatorID != "" {
			return o.OperatorID, nil
		}
	}
	nodes = slices.DeleteFunc(nodes, func(n client.NodeInfo) bool {
		return n.Status != string(tables.NodeTrusted) ||
			!strings.HasPrefix(n.ID, strings.TrimSuffix(name, "…"))
	})
	if len(nodes) != 1 {
		return "", cmdutil.Usagef("%q names neither an organisation nor one trusted node: `concordat gov nodes` lists them", name)
	}
	return cmp.Or(nodes[0].Operator, nodes[0].ID), nil
}
