// lead.go has the commands with which an operator moves the lead away from its own node.

package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/operate/seeds"
)

const operatorCertFile, operatorKeyFile = "operator_cert.pem", "operator_privk.pem"

// leadRunner is one call of `concordat node handover`, `standby` or `oppose`.
type leadRunner struct {
	*cmdutil.App
	service   cmdutil.ServiceFlags
	cert, key string
}

func (r *leadRunner) addFlags(c *cobra.Command) {
	r.service.AddFlags(c, r.Env)
	r.service.DefersSave = true // for ever: a stuck disk is a reason for these commands
	c.Flags().StringVar(&r.cert, "operator-cert", "",
		"the node's operator.certificate_file (default: "+operatorCertFile+" of your folder)")
	c.Flags().StringVar(&r.key, "operator-key", "",
		"the key of that certificate (default: "+operatorKeyFile+" of your folder)")
}

const leadHelp = "It needs the operator's key, and no vote. In your organisation's folder it finds your node; elsewhere, or if you run\n" +
	"several, name that node with --url."

// HandOverCommand returns `concordat node handover`.
func HandOverCommand(base *cmdutil.App) *cobra.Command {
	r := leadRunner{App: base}
	c := &cobra.Command{
		Use:   "handover",
		Short: "Make another node the primary, if yours is",
		Long: "Has your node transfer the leadership to another node, once. A later election may choose it again: see `concordat node standby`.\n" +
			leadHelp + "\n\nExit code 3: no other node has become the primary.",
		Example: "  concordat node handover",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE:    func(c *cobra.Command, _ []string) error { return r.handOver(c) },
	}
	r.addFlags(c)
	return c
}

// StandbyCommand returns `concordat node standby`.
func StandbyCommand(base *cmdutil.App) *cobra.Command {
	r := leadRunner{App: base}
	var off bool
	c := &cobra.Command{
		Use:   "standby",
		Short: "Keep your node from being the primary",
		Long: "Has your node hand over as soon as another one can lead, and stand for election only if no other one wins. It still\n" +
			"votes, stores the ledger and serves clients. That outlasts restarts, if the node has a ledger.state_directory.\n" + leadHelp,
		Example: "  concordat node standby\n  concordat node standby --off",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE:    func(c *cobra.Command, _ []string) error { return r.setStandby(c, !off) },
	}
	r.addFlags(c)
	c.Flags().BoolVar(&off, "off", false, "let the node lead again")
	return c
}

func (r *leadRunner) handOver(c *cobra.Command) error {
	var result struct {
		HandedOver bool   `json:"handed_over"`
		NodeID     string `json:"node_id"`
		Primary    string `json:"primary_id,omitempty"`
	}
	if err := r.call(c, http.MethodPost, "/node/primary:handover", &result); err != nil {
		return err
	}
	return r.Print(result, func(w io.Writer) {
		text := "is not the primary."
		if result.HandedOver {
			text = "has handed over."
		}
		if result.Primary != "" {
			text += " Node " + cmdutil.ShortID(result.Primary) + " leads."
		}
		fmt.Fprintln(w, escape.Line("Node "+cmdutil.ShortID(result.NodeID)+" "+text))
	})
}

func (r *leadRunner) setStandby(c *cobra.Command, standby bool) error {
	var result struct {
		NodeID   string `json:"node_id"`
		NotSaved string `json:"not_saved,omitempty"`
		Standby  bool   `json:"standby"`
	}
	method, text := http.MethodDelete, "may lead again."
	if standby {
		method, text = http.MethodPut, "is on standby: it leads only while no other node can. `concordat node standby --off` undoes that."
	}
	if err := r.call(c, method, "/node/standby", &result); err != nil {
		return err
	}
	r.warnIfNotSaved(result.NotSaved)
	return r.Print(result, func(w io.Writer) {
		fmt.Fprintln(w, escape.Line("Node "+cmdutil.ShortID(result.NodeID)+" "+text))
	})
}

func (r *leadRunner) warnIfNotSaved(reason string) {
	if reason != "" {
		r.Warn("a restart of the node may undo this, because " + escape.Line(reason))
	}
}

// call makes a request to the operator's node, and to no other.
func (r *leadRunner) call(c *cobra.Command, method, path string, result any) error {
	return r.withNode(c, func(node *client.Client, url string) error {
		return requestLead(c.Context(), node, url, method, path, result)
	})
}

func (r *leadRunner) withNode(c *cobra.Command, use func(*client.Client, string) error) error {
	if (r.cert == "") != (r.key == "") {
		return cmdutil.Usagef("--operator-cert and --operator-key belong together: name both")
	}
	folder := "."
	if p := cmdutil.ActiveProfile(c); p != nil && p.MemberCert != "" {
		folder = filepath.Dir(p.MemberCert)
	}
	if err := r.findKey(folder); err != nil {
		return err
	}
	service, err := r.service.ConnectAs("operator", r.cert, r.key)
	if err != nil {
		return err
	}
	defer service.Close()
	url, err := r.findNode(c, service, folder)
	if err != nil {
		return err
	}
	return use(service.At(url), url)
}

func requestLead(ctx context.Context, node *client.Client, url, method, path string,
	result any) error {
	a, err := node.Do(ctx, method, path, nil, nil)
	switch {
	case err != nil:
		return fmt.Errorf("your node at %s: %w", url, err)
	case client.NotThere(a.Err()):
		return fmt.Errorf("the node at %s lacks this endpoint, as earlier releases do: upgrade it, or restart it to move its lead", url)
	case a.Status == http.StatusServiceUnavailable:
		return cmdutil.NotReady(a.Err())
	case a.Err() != nil:
		return a.Err()
	}
	return json.Unmarshal(a.Body, result)
}

// findKey looks in an organisation's folder, and in node/, which is all that a server has of it.
func (r *leadRunner) findKey(folder string) error {
	if r.cert != "" {
		return nil
	}
	for _, dir := range []string{folder, filepath.Join(folder, founding.NodeDir)} {
		if _, err := os.Stat(filepath.Join(dir, operatorKeyFile)); err == nil {
			r.cert = filepath.Join(dir, operatorCertFile)
			r.key = filepath.Join(dir, operatorKeyFile)
			return nil
		}
	}
	return cmdutil.Usagef("there is no %s: run this in your organisation's folder, or name the operator with --operator-cert and --operator-key", operatorKeyFile)
}

// findNode returns the address that the user named, or else that of the operator's trusted node.
// Of several, the folder's own counts.
func (r *leadRunner) findNode(c *cobra.Command, service *client.Client,
	folder string) (string, error) {
	isNamed := cmdutil.ActiveProfile(c) == nil || r.Env("CONCORDAT_URL") != "" ||
		c.Flags().Changed("url")
	if isNamed && !strings.Contains(r.service.URL, ",") {
		return strings.TrimRight(r.service.URL, "/"), nil
	}
	urls, err := r.listOwnURLs(c.Context(), service)
	if err != nil {
		return "", err
	}
	inFolder := ownnode.InFolder(folder)
	i := slices.IndexFunc(urls, func(url string) bool { return ownnode.HasURL(inFolder, url) })
	switch {
	case len(urls) == 0:
		return "", errors.New("the service has no trusted node of this operator: `concordat status` says whether yours waits for a seat")
	case len(urls) > 1 && i < 0:
		return "", cmdutil.Usagef("you run several nodes (%s): name one with --url", strings.Join(urls, ", "))
	}
	return urls[max(i, 0)], nil
}

// listOwnURLs needs no primary, which may be the sick node.
func (r *leadRunner) listOwnURLs(ctx context.Context, service *client.Client) (urls []string,
	err error) {
	rows, err := service.Machines(ctx)
	if err != nil {
		return nil, err
	}
	operator := keys.CertID(r.service.Identity.Certificate[0])
	for _, row := range rows {
		if row.Operator != operator || row.Status != string(tables.NodeTrusted) {
			continue
		}
		var node struct {
			Interfaces map[string]jsondoc.Opaque `json:"rpc_interfaces"`
		}
		if err := service.GetJSON(ctx, "/node/network/nodes/"+row.ID, &node); err != nil {
			return nil, err
		}
		if url, _ := seeds.NodeURL(node.Interfaces); url != "" {
			urls = append(urls, url)
		}
	}
	return urls, nil
}
