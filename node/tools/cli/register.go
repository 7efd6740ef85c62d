package cli

import (
	"cmp"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/ledger/scitt"
	"concordat/node/client"
	"concordat/node/tools/audit/issuer"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/outguard"
)

// The default files of an issuer.
const (
	issuerCertFile = "issuer_cert.pem"
	issuerKeyFile  = "issuer_privk.pem"
)

type registerFlags struct {
	caller                     callFlags // the service, and who calls it
	tokenFile                  string
	subject, contentType, out  string
	issuerCert, issuerKey, did string
	issuerSigner               string
}

func (a *app) registerCmd() *cobra.Command {
	f := &registerFlags{}
	c := &cobra.Command{
		Use:   "register FILE",
		Short: "Sign a statement about a file, and register it with a transparency service",
		Long: "Sends the file's SHA-256 and the subject, which become public, and never the file. Writes the statement with its\n" +
			"receipt to FILE.cose, for `concordat receipt verify --file`.\n\n" +
			"The issuer is a did:x509 of " + issuerCertFile + " and " + issuerKeyFile + ". The first use makes them here: keep them, and keep\n" +
			"the key secret. The service's certificate is found as by `concordat call`.",
		Example: "  concordat register tool.tgz\n" +
			"  concordat register tool.tgz --subject tool --issuer-cert chain.pem --issuer-key key.pem --as user0",
		Args: exactArgs(1, "the file that the statement is about"),
		RunE: func(c *cobra.Command, args []string) error {
			f.caller.findSandboxCert(c.Flags().Changed("service-cert"))
			return a.runRegister(c.Context(), f, args[0])
		},
	}
	f.caller.service.AddFlags(c, a.Env)
	cmdutil.UseProfile(c, filepath.Join(filepath.FromSlash(sandboxFolder), f.caller.service.Cert))
	flags := c.Flags()
	flags.StringVar(&f.subject, "subject", "", "what the statement is about (default: the file's name)")
	flags.StringVar(&f.contentType, "content-type", "application/octet-stream", "media type of the file")
	flags.StringVar(&f.out, "out", "", "file for the statement with its receipt (default: FILE.cose)")
	flags.StringVar(&f.issuerCert, "issuer-cert", "",
		"the signer's certificate and those of its authorities (default: "+issuerCertFile+")")
	flags.StringVar(&f.issuerKey, "issuer-key", "",
		"the signer's private key (default: "+issuerKeyFile+", or in the file of --issuer-cert)")
	flags.StringVar(&f.issuerSigner, "issuer-signer", "",
		"instead of --issuer-key: program that signs with the issuer's key in a vault, as --signer does")
	flags.StringVar(&f.did, "issuer", "",
		"did:x509 of the issuer (default: by the last certificate and the signer's common name)")
	flags.StringVar(&f.caller.as, "as", "", "name of the caller, e.g. user0")
	flags.StringVar(&f.caller.cert, "cert", "", "certificate of the caller, instead of --as")
	flags.StringVar(&f.caller.key, "key", "", "private key of the caller, instead of --as")
	flags.StringVar(&f.caller.signer, "signer", "",
		"instead of --key: program that signs with the caller's key in a vault")
	flags.StringVar(&f.tokenFile, "token-file", "",
		"file with the caller's bearer token; - reads standard input")
	return cmdutil.AllowIDOutput(c)
}

// registerResult is the output of register.
type registerResult struct {
	TxID    string `json:"transaction_id"`
	Issuer  string `json:"issuer"`
	Subject string `json:"subject"`
	SHA256  string `json:"sha256"`
	File    string `json:"file"`
}

// CreatedID implements cmdutil.CreatedResult.
func (r *registerResult) CreatedID() string { return r.TxID }

func (a *app) runRegister(ctx context.Context, f *registerFlags, file string) error {
	r := &registerResult{
		Subject: cmp.Or(f.subject, filepath.Base(file)), File: cmp.Or(f.out, file+".cose"),
	}
	if !utf8.ValidString(r.Subject + f.contentType + f.did) {
		return usage("the subject, the type and the issuer must be UTF-8: give another --subject")
	}
	if err := a.checkStatementFile(f, r.File); err != nil {
		return err
	}
	digest, err := hashFile(file)
	if err != nil {
		return err
	}
	header, err := a.bearerHeader(f.tokenFile)
	if err != nil {
		return err
	}
	c, err := f.caller.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	signer, err := a.loadIssuer(ctx, f)
	if err != nil {
		return err
	}
	statement, err := signer.SignDigest(r.Subject, f.contentType, *digest, time.Now())
	if err != nil {
		return err
	}
	id, transparent, err := registerStatement(ctx, c, header, statement)
	if err != nil { // members need the issuer for the policy that admits its first statement
		return fmt.Errorf("%w; your issuer is %s", err, signer.DID)
	}
	if err := cmdutil.WriteOutputFile(r.File, transparent, 0o644); err != nil {
		return fmt.Errorf("%w: the service has it at /entries/%s/statement", err, id)
	}
	r.TxID, r.Issuer, r.SHA256 = id.String(), signer.DID, digest.Hex()
	return a.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "registered %s as entry %s\n  issuer %s\nwrote %s\n", escape.Line(file), id,
			escape.Line(r.Issuer), escape.Line(r.File))
	})
}

func hashFile(name string) (*ledger.Digest, error) {
	in, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return hashReader(in)
}

// checkStatementFile guards the statement's file. The issuer's default files may not exist yet.
func (a *app) checkStatementFile(f *registerFlags, file string) error {
	err := a.GuardInputs(issuerCertFile, issuerKeyFile)
	if err == nil && f.out == "" {
		err = a.GuardOutputs(outguard.Output{Path: file, Source: "--out"})
	}
	if err != nil {
		return err
	}
	return cmdutil.CheckOutputFile(file)
}

// bearerHeader returns headers with the token in a file, or none for "".
func (a *app) bearerHeader(file string) (http.Header, error) {
	if file == "" {
		return http.Header{}, nil
	}
	token, err := a.ReadText(file)
	if err != nil {
		return nil, fmt.Errorf("--token-file: %w", err)
	}
	return http.Header{"Authorization": {"Bearer " + strings.TrimSpace(string(token))}}, nil
}

// loadIssuer reads the issuer's files. It makes the default ones if both are missing.
func (a *app) loadIssuer(ctx context.Context, f *registerFlags) (*issuer.Issuer, error) {
	if f.issuerSigner != "" {
		return f.loadVaultIssuer(ctx)
	}
	if f.issuerCert+f.issuerKey+f.did == "" && !fileExists(issuerCertFile) &&
		!fileExists(issuerKeyFile) {
		if err := createIssuerFiles(); err != nil {
			return nil, err
		}
		fmt.Fprintf(a.Err, "made a new issuer: keep %s, and keep %s secret\n", issuerCertFile,
			issuerKeyFile)
	}
	chain, key, err := f.caller.service.Credentials.ReadPair("issuer",
		cmp.Or(f.issuerCert, issuerCertFile), cmp.Or(f.issuerKey, f.issuerCert, issuerKeyFile))
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("the issuer's key does not fit its certificate: %w", err)
	}
	return issuer.New(f.did, pair.PrivateKey.(crypto.Signer), pair.Certificate)
}

// loadVaultIssuer reads the certificates of an issuer whose key is in a vault.
func (f *registerFlags) loadVaultIssuer(ctx context.Context) (*issuer.Issuer, error) {
	if f.issuerKey != "" {
		return nil, usage("--issuer-key and --issuer-signer exclude each other: name one source of the key")
	}
	text, err := f.caller.service.Credentials.ReadCert(cmp.Or(f.issuerCert, issuerCertFile))
	if err != nil {
		return nil, fmt.Errorf("issuer certificate: %w", err)
	}
	sign, err := cmdutil.NewProgramSigner(f.issuerSigner)
	if err != nil {
		return nil, err
	}
	id, err := client.VaultIdentity(ctx, text, sign)
	if err != nil {
		return nil, fmt.Errorf("issuer certificate: %w", err)
	}
	return issuer.New(f.did, id.PrivateKey.(crypto.Signer), id.Certificate)
}

func createIssuerFiles() error {
	made, err := issuer.Generate("issuer", time.Now())
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(made.Key)
	if err != nil {
		return err
	}
	var chain []byte
	for _, der := range made.Chain {
		chain = append(chain, keys.CertPEM(der)...)
	}
	_, err = createAllOrNone("", []keyFile{
		{issuerKeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600},
		{issuerCertFile, chain, 0o644},
	})
	return err
}

// registerStatement returns the entry of a statement, and the statement with its receipt.
func registerStatement(ctx context.Context, c *client.Client, header http.Header,
	statement []byte) (id ledger.TxID, transparent []byte, err error) {
	post := header.Clone()
	post.Set("Content-Type", "application/cose")
	post.Set(idempotencyHeader, fmt.Sprintf("%x", sha256.Sum256(statement)))
	result, failed := submit(ctx, c, http.MethodPost, "/app/entries", post, statement)
	if failed != nil {
		failed.Key = "" // the command would sign another statement, which has another key
		return id, nil, explainOutcome(failed, post)
	}
	response := &result.Answer
	if response.Status == http.StatusNotFound && !isProblem(response) {
		return id, nil, fmt.Errorf("%w: members switch the transparency service on by a vote, and `concordat dev --builtin transparency` runs one", response.Err())
	}
	if err := response.Err(); err != nil {
		return id, nil, err
	}
	if id = response.TxID(); id.IsZero() {
		return id, nil, errors.New("the answer names no transaction: this is no transparency service")
	}
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	for len(response.Body) == 0 { // each of these requests waits in the node
		response, err = c.Do(ctx, http.MethodGet, "/app/entries/"+id.String(), header, nil)
		if err == nil {
			err = response.Err()
		}
		if err != nil {
			return id, nil, cmdutil.NotRetryable(fmt.Errorf("%w: the statement is registered, so do not repeat the command: fetch /entries/%s/statement", err, id))
		}
	}
	transparent, err = scitt.WithReceipt(statement, response.Body)
	return id, transparent, err
}

func isProblem(response *client.Answer) bool {
	return response.Header.Get("Content-Type") == scitt.ProblemType
}
