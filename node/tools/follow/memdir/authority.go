package memdir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/jsonfile"
)

const (
	authorityFile = "ca_cert.pem"
	// FormerAuthorityFile keeps the replaced authorities, for the receipts of their time.
	FormerAuthorityFile = "former_" + authorityFile
)

// ReplaceAuthorities writes next into a file that has old. If the file is a ca_cert.pem, those that
// leave it go to FormerAuthorityFile first. A failure there does not keep them trusted.
func ReplaceAuthorities(path string, old []byte, next string) error {
	var errKeep error
	if filepath.Base(path) == authorityFile {
		errKeep = keepFormer(filepath.Join(filepath.Dir(path), FormerAuthorityFile), old, next)
	}
	return cmp.Or(RewriteFile(path, next), errKeep)
}

// keepFormer adds those certificates of old to a file that neither next nor the file has.
func keepFormer(path string, old []byte, next string) error {
	kept, err := jsonfile.ReadUpTo(path, witness.MaxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text := string(kept)
	certs, _ := keys.ParseCertsPEM(old) // the caller has read them
	for _, cert := range certs {
		if pem := string(keys.CertPEM(cert.Raw)); !strings.Contains(next+text, pem) {
			text = pem + text
		}
	}
	if text == string(kept) {
		return nil
	}
	return atomicfile.Write(path, strings.NewReader(text),
		atomicfile.Options{Mode: 0o644, DirSyncOptional: true})
}

// RewriteFile replaces the content of a person's file durably. It keeps its mode, and links to it.
func RewriteFile(path, content string) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, strings.NewReader(content),
		atomicfile.Options{Mode: info.Mode().Perm(), DirSyncOptional: true})
}
