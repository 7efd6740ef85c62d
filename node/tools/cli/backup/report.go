// report.go tells the service which files of the keyring a backup retains.

package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/cli/cmdutil"
)

// keyringReportTimeout bounds a question to one node, or a report with its commit.
const keyringReportTimeout = 10 * time.Second

var (
	errNoAddress = errors.New("it knows no node: run it with your organisation's profile, or name --url and --reader-key")
	errNoKey     = errors.New("it has no key of a member or its follower: run it with your organisation's profile, or name --reader-key")
	errNoErasure = errors.New("members have not voted for set_erasure")
)

// reporter reports to the service for one backup.
type reporter struct {
	urls string
	cert []byte
	// label names the backup on the ledger. Its default must never change: erasures would wait for
	// the report under the former label.
	label string
	// place is the same text for each way to name the backup's location.
	place string
	// member is that of the profile, "" without one.
	member string
	// isAnnounced: it has reported a file before the backup had any.
	isAnnounced bool
	last        nodeapi.BackupRecorded
}

func (f *runFlags) addLabelFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.label, "label", "",
		"name of this backup among your organisation's, as status shows it (default: the last part of PLACE, and a digest)")
}

var notInLabel = regexp.MustCompile(`[^\w.]+`)

func (f *runFlags) newReporter(c *cobra.Command, target string,
	cert []byte) (*reporter, error) {
	r := &reporter{urls: f.url, cert: cert}
	if p := cmdutil.ActiveProfile(c); p != nil && p.MemberCert != "" {
		own, _ := cmdutil.CredentialReader(c).ReadCert(p.MemberCert) // a backup needs none
		r.member, _ = client.MemberIDOf(own)
	}
	r.place = f.target.locate(target)
	r.label = cmp.Or(f.label, fmt.Sprintf("%.40s-%.4x",
		notInLabel.ReplaceAllString(filepath.Base(r.place), "_"), sha256.Sum256([]byte(r.place))))
	if err := keyring.ValidateLabel(r.label); err != nil {
		return nil, cmdutil.Usagef("--label: %w", err)
	}
	return r, nil
}

// announce reports the service's current file before a backup takes its first. So the backup counts
// if the run is killed, and in a recovery from this very copy of the ledger. The report after the
// run tells of a failure.
func (r *reporter) announce(ctx context.Context) {
	r.isAnnounced = r.send(ctx, func(current keyring.Name) []keyring.Name {
		return []keyring.Name{current}
	}, errNoErasure) == nil
}

// report goes on after a node that knows of no erasure, whose state may be from before the vote.
func (r *reporter) report(ctx context.Context, files []keyring.Name) error {
	return r.send(ctx, func(keyring.Name) []keyring.Name { return keyring.Listed(files) }, nil)
}

// listFunc returns the files of a report.
type listFunc func(current keyring.Name) []keyring.Name

// send asks all nodes for their files at once. It then reports to one after the other, in the order
// of their answers, until the report is committed. It gives up at the first node that fails with
// final.
func (r *reporter) send(ctx context.Context, list listFunc, final error) (failed error) {
	if r.urls == "" {
		return errNoAddress
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addresses := strings.Split(r.urls, ",")
	answers := make(chan nodeKeyring, len(addresses))
	for _, address := range addresses {
		node, err := client.New(client.Options{URL: address, ServiceCert: r.cert})
		if err != nil {
			return err
		}
		defer node.Close()
		go func() { answers <- fetchCurrent(ctx, node) }()
	}
	for range addresses {
		a := <-answers
		if a.err == nil {
			a.err = r.sendTo(ctx, a.node,
				keyring.Report{Current: a.current, Files: list(a.current)})
		}
		if a.err == nil || errors.Is(a.err, final) || errors.Is(a.err, errNoKey) {
			return a.err
		}
		failed = cmp.Or(failed, a.err)
	}
	return failed
}

// nodeKeyring is the file that a node serves, or why it serves none.
type nodeKeyring struct {
	node    *client.Client
	current keyring.Name
	err     error
}

func fetchCurrent(ctx context.Context, node *client.Client) nodeKeyring {
	ctx, cancel := context.WithTimeout(ctx, keyringReportTimeout)
	defer cancel()
	switch status, err := node.LocalKeyring(ctx); {
	case err != nil:
		return nodeKeyring{err: err}
	case !status.Enabled:
		return nodeKeyring{err: errNoErasure}
	case status.Current == nil:
		return nodeKeyring{err: errors.New("the node serves no keyring")}
	default:
		return nodeKeyring{node: node, current: *status.Current}
	}
}

func (r *reporter) sendTo(ctx context.Context, node *client.Client,
	report keyring.Report) error {
	ctx, cancel := context.WithTimeout(ctx, keyringReportTimeout)
	defer cancel()
	query := url.Values{"label": {r.label}, "member": {r.member}}
	a, err := node.Do(ctx, http.MethodPost, nodeapi.BackupKeyringPath+"?"+query.Encode(),
		http.Header{"Content-Type": {"application/json"}}, report.Marshal())
	switch {
	case err != nil:
		return err
	case a.Status == http.StatusUnauthorized:
		return errNoKey
	}
	if err := cmp.Or(a.Err(), json.Unmarshal(a.Body, &r.last)); err != nil {
		return err
	}
	return node.WaitCommitted(ctx, a.TxID())
}
