package cli

import (
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/keys"
	"concordat/node/tools/cli/cmdutil"
)

// identityDays is the validity of a certificate made by keygen.
const identityDays = 365

// curves are the identity curves that a service accepts, with the names of CCF's tools.
var curves = map[string]elliptic.Curve{
	"secp256r1": elliptic.P256(), "secp384r1": elliptic.P384(), "secp521r1": elliptic.P521(),
}

type keygenFlags struct {
	name, dir, curve     string
	encryption, isHybrid bool
}

func (a *app) keygenCmd() *cobra.Command {
	var f keygenFlags
	c := &cobra.Command{
		Use:   "keygen",
		Short: "Generate the keys of a member, a user or an operator",
		Long: "Writes NAME_privk.pem and NAME_cert.pem (a self-signed certificate, valid for a year). With --enc-key also\n" +
			"NAME_enc_privk.pem and NAME_enc_pubk.pem: a member who has such a pair receives a recovery share. It is hybrid, of\n" +
			"ML-KEM-768 and X25519; with --post-quantum=false it is of RSA-3072, which CCF's tools need.\n" +
			"Private keys are readable by their owner only; an existing file is never overwritten.",
		Example: "  concordat keygen --name alice --enc-key --dir keys",
		Args:    exactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			f.encryption = f.encryption || f.isHybrid && c.Flags().Changed("post-quantum")
			return a.runKeygen(f)
		},
	}
	c.Flags().StringVar(&f.name, "name", "",
		"name of the member, user or operator; becomes the certificate's common name")
	c.Flags().StringVar(&f.dir, "dir", ".", "folder to write to")
	c.Flags().StringVar(&f.curve, "curve", "secp384r1",
		"identity curve: secp256r1, secp384r1 or secp521r1")
	c.Flags().BoolVar(&f.encryption, "enc-key", false,
		"also make an encryption pair for a recovery share")
	c.Flags().BoolVar(&f.isHybrid, "post-quantum", true,
		"make that pair hybrid; naming this flag implies --enc-key")
	return cmdutil.AllowIDOutput(c)
}

type keygenResult struct {
	ID    string   `json:"id"`
	Files []string `json:"files"`
}

// CreatedID implements cmdutil.CreatedResult.
func (r keygenResult) CreatedID() string { return r.ID }

func (a *app) runKeygen(f keygenFlags) error {
	if strings.Trim(f.name, ".") == "" || f.name != filepath.Base(f.name) {
		return usage("--name is needed and must be a plain name, e.g. --name alice")
	}
	curve, ok := curves[f.curve]
	if !ok {
		return usage("--curve %q: want secp256r1, secp384r1 or secp521r1", f.curve)
	}
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	r, err := writeIdentity(f, curve)
	if err != nil {
		return err
	}
	if err := a.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "id %s\n", r.ID)
		for _, p := range r.Files {
			fmt.Fprintf(w, "wrote %s\n", p)
		}
	}); err != nil {
		return err
	}
	var private, public []string
	for _, p := range r.Files {
		if strings.HasSuffix(p, "_privk.pem") {
			private = append(private, cmdutil.ShellWord(p))
		} else {
			public = append(public, cmdutil.ShellWord(p))
		}
	}
	a.Advise("Keep %s secret.\nTo register with a service, send %s to one of its members.",
		strings.Join(private, " and "), strings.Join(public, " and "))
	return nil
}

func writeIdentity(f keygenFlags, curve elliptic.Curve) (keygenResult, error) {
	var r keygenResult
	key, cert, err := keys.NewIdentity(rand.Reader, curve, f.name,
		keys.ValidForDays(time.Now(), identityDays))
	if err != nil {
		return r, err
	}
	parsed, err := keys.ParseCertPEM(cert)
	if err != nil {
		return r, err
	}
	r.ID = keys.CertID(parsed.Raw)
	private, err := key.PEM()
	if err != nil {
		return r, err
	}
	files := []keyFile{{"_privk.pem", private, 0o600}, {"_cert.pem", cert, 0o644}}
	if f.encryption {
		more, err := generateEncryptionFiles(f.isHybrid)
		if err != nil {
			return r, err
		}
		files = append(files, more...)
	}
	r.Files, err = createAllOrNone(filepath.Join(f.dir, f.name), files)
	return r, err
}

// createAllOrNone writes all files or none, because a key with the certificate of another one is
// useless.
func createAllOrNone(prefix string, files []keyFile) (written []string, err error) {
	for _, file := range files {
		path := prefix + file.suffix
		if err := createFile(path, file.content, file.mode); err != nil {
			for _, p := range written {
				_ = os.Remove(p) // this call has just made it
			}
			return nil, err
		}
		written = append(written, path)
	}
	return written, nil
}

type keyFile struct {
	suffix  string
	content []byte
	mode    os.FileMode
}

func generateEncryptionFiles(isHybrid bool) (files []keyFile, err error) {
	var enc *keys.EncryptionKey
	if isHybrid {
		enc, err = keys.GenerateHybridKey()
	} else {
		enc, err = keys.GenerateEncryptionKey(rand.Reader)
	}
	if err != nil {
		return nil, err
	}
	private, err := enc.PEM()
	if err != nil {
		return nil, err
	}
	public, err := enc.PublicPEM()
	if err != nil {
		return nil, err
	}
	return []keyFile{{"_enc_privk.pem", private, 0o600}, {"_enc_pubk.pem", public, 0o644}}, nil
}

// createFile writes a file that must not exist yet.
func createFile(path string, content []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("%w: choose another --name or --dir, or move the old file away", err)
	}
	if _, err := f.Write(content); err != nil {
		f.Close()
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return f.Close()
}
