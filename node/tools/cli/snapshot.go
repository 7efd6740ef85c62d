// snapshot.go has the commands that check snapshot files, offline.

package cli

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/node/tools/cli/cmdutil"
)

type snapshotApp struct{ *cmdutil.App }

func snapshotCommand(base *cmdutil.App) *cobra.Command {
	return cmdutil.Group(cobra.Command{
		Use: "snapshot", Short: "Check snapshots, offline",
		Example: "  concordat snapshot verify snapshots/snapshot_60_61.committed --service-cert service_cert.pem",
	}, snapshotApp{base}.verifyCmd())
}

type snapshotFlags struct {
	serviceCert, secret string
	ledger              []string
}

func (a snapshotApp) verifyCmd() *cobra.Command {
	var f snapshotFlags
	c := &cobra.Command{
		Use:   "verify FILE...",
		Short: "Check that a service made a snapshot",
		Long: "The receipt in the file must be of its content, be signed by the service or a node of it, and be of the transaction in\n" +
			"the file's name. Clients of an application can get such a receipt too: so that transaction must be one that a node wrote for\n" +
			"this snapshot. It is looked for in the folders of --ledger, in ../ledger and beside the file. The service's certificate is all\n" +
			"that is trusted. Private tables stay sealed unless --ledger-secret names the file of the ledger secret (32 bytes in hex); one\n" +
			"that opens them proves the snapshot without the ledger. Whether the state is what the ledger says is for ledger verify --snapshot.\n" +
			"Exit code 4 means that a file proves nothing.",
		Example: "  concordat snapshot verify snapshots/snapshot_60_61.committed --service-cert service_cert.pem\n" +
			"  concordat snapshot verify snapshots/*.committed --output json",
		Args: cmdutil.AtLeastOne("the snapshot's file"),
		RunE: func(c *cobra.Command, args []string) error {
			if cmdutil.AdoptKnownCert(c); f.serviceCert == "" {
				return cmdutil.ErrNoCert
			}
			return a.verifySnapshots(f, args)
		},
	}
	cmdutil.AddKnownCertFlag(c, &f.serviceCert, "certificate of the service")
	c.Flags().StringArrayVar(&f.ledger, "ledger", nil,
		"folder with the ledger file that has the transaction in the snapshot's name; may be repeated")
	c.Flags().StringVar(&f.secret, "ledger-secret", "",
		"file of the ledger secret, to check private tables too")
	return c
}

// snapshotReport is the output for one file.
type snapshotReport struct {
	File     string          `json:"file"`
	Valid    bool            `json:"valid"`
	Reason   string          `json:"reason,omitempty"`
	Seqno    ledger.Seqno    `json:"seqno,omitempty"`
	Evidence string          `json:"evidence,omitempty"`
	Digest   string          `json:"digest,omitempty"`
	SignedBy string          `json:"signed_by,omitempty"`
	Public   *snapshotCounts `json:"public,omitempty"`
	Private  *snapshotCounts `json:"private,omitempty"`
	View     ledger.View     `json:"view,omitempty"`
}

// snapshotCounts are the counts of one domain.
type snapshotCounts struct {
	Tables int `json:"tables"`
	Keys   int `json:"keys"`
}

func newSnapshotCounts(c snapshot.Counts) *snapshotCounts {
	return &snapshotCounts{Tables: c.Maps, Keys: c.Keys}
}

func (a snapshotApp) verifySnapshots(f snapshotFlags, names []string) error {
	service, err := cmdutil.ReadServiceCert(f.serviceCert)
	if err != nil {
		return err
	}
	key, err := f.readLedgerSecret()
	if err != nil {
		return err
	}
	for _, dir := range f.ledger {
		if _, err := os.ReadDir(dir); err != nil {
			return fmt.Errorf("--ledger: %w", err)
		}
	}
	v := snapshotVerifier{
		service: service, key: key, ledgers: evidenceLedgers{
			named: f.ledger, cache: map[string]*chunk.Dir{},
		},
	}
	reports := make([]snapshotReport, 0, len(names))
	bad := 0
	for _, name := range names {
		r, err := v.verifyFile(name)
		if err != nil {
			return err
		}
		if !r.Valid {
			bad++
		}
		reports = append(reports, r)
	}
	if err := a.Print(reports, func(w io.Writer) {
		for i := range reports {
			reports[i].writeText(w)
		}
	}); err != nil {
		return err
	}
	if bad > 0 {
		return cmdutil.Refused(fmt.Errorf("%d of %d snapshots prove nothing", bad, len(names)))
	}
	return nil
}

func (f *snapshotFlags) readLedgerSecret() (*secret.Secret, error) {
	if f.secret == "" {
		return nil, nil
	}
	text, err := textfile.ReadBounded(f.secret, maxSecretFileBytes)
	if err != nil {
		return nil, fmt.Errorf("--ledger-secret: %w", err)
	}
	if text, err = textfile.Decode(text); err != nil {
		return nil, cmdutil.Usagef("--ledger-secret: want a file with %d hex digits: %w",
			2*secret.Size, err)
	}
	b, err := hex.DecodeString(string(bytes.TrimSpace(text)))
	if err != nil || len(b) != secret.Size {
		return nil, cmdutil.Usagef("--ledger-secret: want a file with %d hex digits", 2*secret.Size)
	}
	return secret.FromBytes(b)
}

// maxSecretFileBytes bounds the file with a ledger secret, in bytes.
const maxSecretFileBytes = 1 << 10

// snapshotVerifier has what snapshots are checked against.
type snapshotVerifier struct {
	service []byte
	key     *secret.Secret // nil if unknown
	ledgers evidenceLedgers
}

// verifyFile checks one file. An error is about the environment; what is wrong with the file is in
// the report.
func (v *snapshotVerifier) verifyFile(path string) (snapshotReport, error) {
	r := snapshotReport{File: path}
	file, err := chunk.OS.Open(path)
	if err != nil {
		return r, err
	}
	defer file.Close()
	switch err := v.verifyContent(&r, file); {
	case err == nil:
		r.Valid = true
	case errors.Is(err, secret.ErrOpen):
		r.Reason = fmt.Sprintf("%v: check that --ledger-secret was the one in force at %d", err,
			r.Seqno)
	case errors.Is(err, snapshot.ErrMalformed) || errors.Is(err, snapshot.ErrInvalid):
		r.Reason = err.Error()
	default:
		return r, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

func (v *snapshotVerifier) verifyContent(r *snapshotReport, content snapshot.File) error {
	s, err := snapshot.Read(content)
	if err != nil {
		return err
	}
	file := filepath.Base(r.File)
	name, ok := snapshot.ParseName(file)
	if !ok {
		return fmt.Errorf("%w: %s is not the name of a snapshot", snapshot.ErrInvalid, file)
	}
	verdict, err := s.Verify(v.service, name, receipt.Options{})
	if err != nil {
		return err
	}
	r.Seqno, r.Evidence, r.Digest, r.SignedBy = s.Seqno, verdict.TxID.String(),
		s.Digest().Hex(), verdict.SignedBy
	r.View, r.Public = ledger.View(len(s.Views)), newSnapshotCounts(s.Public)
	if v.key == nil {
		return v.ledgers.verifyEvidence(r.File, name, s)
	}
	private, err := s.CountPrivate(v.key)
	if err == nil {
		r.Private = newSnapshotCounts(private)
	}
	return err
}

func (r *snapshotReport) writeText(w io.Writer) {
	if !r.Valid {
		fmt.Fprintf(w, "%s is not valid: %s\n", escape.Line(r.File), escape.Line(r.Reason))
		return
	}
	fmt.Fprintf(w, "%s is valid: the state at %d.%d, proven by %s\n", escape.Line(r.File),
		r.View, r.Seqno, r.Evidence)
	fmt.Fprintf(w, "  digest    %s\n  signed by %s\n  public    %s, %s\n", r.Digest, r.SignedBy,
		escape.Plural(r.Public.Tables, "table", "tables"),
		escape.Plural(r.Public.Keys, "key", "keys"))
	if r.Private != nil {
		fmt.Fprintf(w, "  private   %s, %s\n", escape.Plural(r.Private.Tables, "table", "tables"),
			escape.Plural(r.Private.Keys, "key", "keys"))
	}
}
