package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/host/outputs"
)

// ErrRefused is returned when no file of the folder has the secret, or the file cannot be used.
var ErrRefused = errors.New("the sealed ledger secret cannot be used")

// Vault is a folder of sealed ledger secrets. Only the machine that wrote a file can open it, and
// only with the same code. The folder need not exist before the first secret is stored.
//
// The files have CCF's names and format (docs/spec/storage.md), and also name the service. The
// folder is not trusted. A file that is missing, altered, of another machine or service, or from
// before the newest secret is refused with the reason. Then the members' recovery shares are
// needed. If both the ledger and the files are old copies, no check here can notice it.
type Vault struct {
	Dir    string
	Sealer attest.Sealer
	FS     chunk.FS // nil: the operating system's
}

// A secret that may never be committed has a file of its own, so that it cannot replace one that
// was. A successor of an older copy begins at the same seqno as the service that followed that
// copy.
const (
	sealedSuffix = ".sealed.json"
	earlySuffix  = ".sealed.early"
)

// maxFile is much larger than any sealed secret.
const maxFile = 64 << 10

// sealedFile is the content of a file. The bytes of Label, exactly as they are, are the associated
// data of the ciphertext.
type sealedFile struct {
	Label      string `json:"aad_text"`
	Ciphertext []byte `json:"ciphertext"`
}

// sealedLabel names the sealed secret.
type sealedLabel struct {
	Service string       `json:"service,omitempty"` // id of its key; CCF's files do not have it
	TCB     string       `json:"tcb_version,omitempty"`
	Version ledger.Seqno `json:"version,omitempty"`
}

// sealedContent is the sealed part: a ledger secret in CCF's format.
type sealedContent struct {
	PreviousStored *ledger.Seqno `json:"previous_secret_stored_version,omitempty"`
	Key            []byte        `json:"raw_key"`
}

func (v *Vault) fileSystem() chunk.FS {
	if v.FS == nil {
		return chunk.OS
	}
	return v.FS
}

func (v *Vault) secretPath(start ledger.Seqno, suffix string) string {
	return filepath.Join(v.Dir, strconv.FormatUint(start, 10)+suffix)
}

// Store seals a committed secret of an open service. It replaces a file for the same seqno, which
// may be from an attempt that failed.
func (v *Vault) Store(service string, l secret.Link) error {
	return v.storeFile(v.secretPath(l.Start, sealedSuffix), service, l)
}

// storeEarly seals a secret that is not committed yet, or whose service is not open.
func (v *Vault) storeEarly(service string, l secret.Link) error {
	return v.storeFile(v.secretPath(l.Start, earlySuffix), service, l)
}

// pruneEarly removes the early files up to a secret that was stored. That one opens all older ones.
func (v *Vault) pruneEarly(stored ledger.Seqno) {
	starts, _ := v.listStarts(earlySuffix)
	for _, start := range starts {
		if start <= stored {
			_ = v.fileSystem().Remove(v.secretPath(start, earlySuffix)) // or after the next secret
		}
	}
}

func (v *Vault) storeFile(path, service string, l secret.Link) error {
	text, err := jsondoc.Marshal(sealedLabel{Service: service, Version: l.Start})
	if err != nil {
		return err
	}
	plain, err := jsondoc.Marshal(sealedContent{
		PreviousStored: l.PreviousStored, Key: l.Secret.Bytes(),
	})
	if err != nil {
		return err
	}
	sealed, err := v.Sealer.Seal(plain, text)
	clear(plain)
	if err != nil {
		return fmt.Errorf("sealing the ledger secret from %d: %w", l.Start, err)
	}
	b, err := jsondoc.Marshal(sealedFile{Label: string(text), Ciphertext: sealed})
	if err != nil {
		return err
	}
	if err := v.fileSystem().MkdirAll(v.Dir); err != nil {
		return err
	}
	return outputs.Write(v.fileSystem(), path, b, 0)
}

// Open returns the secret of a service that is valid from a seqno on. Only the newest secret of a
// ledger is useful: it opens all older ones, and no older one opens it. So no other seqno is
// tried. An early file may have a secret that was rolled back, which opens nothing in the ledger.
func (v *Vault) Open(service string, start ledger.Seqno) (*secret.Secret, error) {
	s, err := v.openFile(v.secretPath(start, sealedSuffix), service, start)
	if err == nil {
		return s, nil
	}
	if s, early := v.openFile(v.secretPath(start, earlySuffix), service, start); early == nil {
		return s, nil
	}
	return nil, err
}

// HasNewest reports whether this machine can open the newest secret of a ledger. tx sees the public
// state at the end of that ledger. It reads at most two small files.
func (v *Vault) HasNewest(tx *kv.Tx) bool {
	service, _, errService := tables.Service.Get(tx)
	cert, errCert := keys.ParseCertPEM([]byte(service.Cert))
	newest, _, errNewest := recoverytx.NewestSecretLink(tx)
	if errors.Join(errService, errCert, errNewest) != nil {
		return false
	}
	_, err := v.Open(keys.CertKeyID(cert), newest.Start)
	return err == nil
}

func (v *Vault) openFile(path, service string, start ledger.Seqno) (*secret.Secret, error) {
	b, err := v.readFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, v.missingError(start)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrRefused, path, err)
	}
	s, err := v.unsealFile(b, service, start)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrRefused, path, err)
	}
	return s, nil
}

func (v *Vault) readFile(path string) ([]byte, error) {
	f, err := v.fileSystem().Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size == 0 || size > maxFile {
		return nil, fmt.Errorf("it has %d bytes, and a sealed secret has a few hundred", size)
	}
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	return b, err
}

func (v *Vault) unsealFile(b []byte, service string, start ledger.Seqno) (*secret.Secret, error) {
	var f sealedFile
	if err := jsondoc.Unmarshal(b, &f); err != nil {
		return nil, fmt.Errorf("it is damaged: %w", err)
	}
	var l sealedLabel
	if err := jsondoc.Unmarshal([]byte(f.Label), &l); err != nil {
		return nil, fmt.Errorf("it is damaged: %w", err)
	}
	if l.Version != start {
		return nil, fmt.Errorf("it has the secret from %d under the name of the one from %d",
			l.Version, start)
	}
	if l.Service != service {
		return nil, errors.New("it has a secret of another service")
	}
	plain, err := v.Sealer.Unseal(f.Ciphertext, []byte(f.Label))
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	var c sealedContent
	if json.Unmarshal(plain, &c) != nil { // its error is left out, because it may quote the secret
		return nil, errors.New("what it seals is no ledger secret")
	}
	defer clear(c.Key)
	return secret.FromBytes(c.Key)
}

// Boxes returns the sealed part of each file. It leaves out what it cannot read: Open tells why.
func (v *Vault) Boxes() (boxes [][]byte) {
	names, _ := v.fileSystem().List(v.Dir)
	for _, name := range names {
		if !strings.HasSuffix(name, sealedSuffix) && !strings.HasSuffix(name, earlySuffix) {
			continue
		}
		var f sealedFile
		b, err := v.readFile(filepath.Join(v.Dir, filepath.Base(name)))
		if err == nil && jsondoc.Unmarshal(b, &f) == nil {
			boxes = append(boxes, f.Ciphertext)
		}
	}
	return boxes
}

// listStarts returns the seqnos in the names with a suffix, ascending.
func (v *Vault) listStarts(suffix string) (there []ledger.Seqno, err error) {
	names, err := v.fileSystem().List(v.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		number, ok := strings.CutSuffix(filepath.Base(name), suffix)
		if at, err := strconv.ParseUint(number, 10, 64); ok && err == nil {
			there = append(there, at)
		}
	}
	slices.Sort(there)
	return there, nil
}

// missingError returns an error that names the secrets that the folder has instead.
func (v *Vault) missingError(start ledger.Seqno) error {
	there, err := v.listStarts(sealedSuffix)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if len(there) == 0 {
		return fmt.Errorf("%w: %s has none", ErrRefused, v.Dir)
	}
	return fmt.Errorf("%w: the ledger's newest secret is from %d, and %s has those from %v: the folder is of another time than the ledger, or of another node",
		ErrRefused, start, v.Dir, there)
}
