package sim

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
)

// sealRecord has everything that any node sealed in a run, whether it left the node or not: an IV
// may only be used for one plaintext (I3).
type sealRecord struct {
	seen      map[sealKey][32]byte
	violation string
	// recovered has the secrets up to that of a recovered service, which later nodes get at once;
	// nil before a recovery.
	recovered *keyring
}

type sealKey struct {
	secret string
	iv     string
}

// recordingSecret is a ledger secret that records what it seals.
type recordingSecret struct {
	*secret.Secret
	name string
	rec  *sealRecord
}

// Seal implements ledger.Sealer.
func (r recordingSecret) Seal(dst, iv, plaintext, aad []byte) []byte {
	h := sha256.New()
	h.Write(aad)
	h.Write([]byte{0})
	h.Write(plaintext)
	var sum [32]byte
	h.Sum(sum[:0])
	key := sealKey{r.name, string(iv)}
	if before, ok := r.rec.seen[key]; ok && before != sum {
		r.rec.violation = fmt.Sprintf("I3: two entries sealed under IV %x of secret %q", iv, r.name)
	}
	r.rec.seen[key] = sum
	return r.Secret.Seal(dst, iv, plaintext, aad)
}

// secretsMap announces a new ledger secret. It is valid after the transaction that writes the map's
// one row.
const secretsMap = tables.EncryptedSecretsTable

// keyring is the chain of secrets that one node knows.
type keyring struct {
	rec   *sealRecord
	from  []ledger.Seqno
	chain []recordingSecret
}

func newKeyring(rec *sealRecord) *keyring {
	if r := rec.recovered; r != nil {
		return &keyring{rec: rec, from: slices.Clone(r.from), chain: slices.Clone(r.chain)}
	}
	return &keyring{rec: rec, from: []ledger.Seqno{1}, chain: []recordingSecret{
		namedSecret("first", rec),
	}}
}

func namedSecret(name string, rec *sealRecord) recordingSecret {
	key := sha256.Sum256([]byte(name))
	s, err := secret.FromBytes(key[:])
	if err != nil {
		panic(err)
	}
	return recordingSecret{s, name, rec}
}

// At implements core.Secrets.
func (k *keyring) At(s ledger.Seqno) (core.Secret, bool) {
	for i := len(k.from) - 1; i >= 0; i-- {
		if k.from[i] <= s {
			return k.chain[i], true
		}
	}
	return nil, false
}

// Announced implements core.Secrets.
func (k *keyring) Announced(id ledger.TxID, ws ledger.WriteSet) (core.Secret, bool) {
	if r := k.rec.recovered; r != nil && id.Seqno < r.from[len(r.from)-1] {
		return nil, false
	}
	for _, m := range ws {
		if m.Name == secretsMap && len(m.Writes) == 1 {
			return namedSecret(string(m.Writes[0].Value), k.rec), true
		}
	}
	return nil, false
}

// addRecoverySecret adds the secret of a service that is recovered up to last.
func (k *keyring) addRecoverySecret(last ledger.TxID) {
	k.from = append(k.from, last.Seqno+1)
	k.chain = append(k.chain, namedSecret(fmt.Sprint("after ", last), k.rec))
	k.rec.recovered = &keyring{from: slices.Clone(k.from), chain: slices.Clone(k.chain)}
}

// addAnnounced adds the secret of an applied transaction.
func (k *keyring) addAnnounced(id ledger.TxID, ws ledger.WriteSet) {
	if s, ok := k.Announced(id, ws); ok {
		k.from, k.chain = append(k.from, id.Seqno+1), append(k.chain, s.(recordingSecret))
	}
}

// rollback removes secrets that were rolled back.
func (k *keyring) rollback(to ledger.Seqno) {
	for n := len(k.from); n > 1 && k.from[n-1] > to+1; n-- {
		k.from, k.chain = k.from[:n-1], k.chain[:n-1]
	}
}

// nodeSignature and serviceSignature depend only on the signed data.
func nodeSignature(node string, root ledger.Digest) [32]byte {
	return sha256.Sum256(append([]byte("node "+node), root[:]...))
}

func serviceSignature(id ledger.TxID, root ledger.Digest) [32]byte {
	return sha256.Sum256(append([]byte("service "+id.String()), root[:]...))
}

func (n *node) fakeSign(j *core.SignJob) error {
	mine, service := nodeSignature(n.name, j.Root), serviceSignature(j.ID, j.Root)
	return j.Seal(core.NodeSignature{
		NodeID: n.name, CertPEM: "-----BEGIN CERTIFICATE-----\n", DER: mine[:],
	}, service[:])
}

// verifySignature does the work of the verifier pool.
func verifySignature(j *core.VerifyJob) error {
	var row struct {
		Node string `json:"node"`
		Sig  []byte `json:"sig"`
	}
	for _, m := range j.Writes {
		if m.Name == core.SignaturesTable && len(m.Writes) == 1 {
			if err := json.Unmarshal(m.Writes[0].Value, &row); err != nil {
				return err
			}
		}
	}
	if want := nodeSignature(row.Node, j.Root); string(want[:]) != string(row.Sig) {
		return fmt.Errorf("the signature at %v does not verify", j.ID)
	}
	return nil
}

// trackRoots gives a node the roots that it may co-sign, like package node/cluster/cosigning.
// Trust does not matter here: it is always one id.
func (n *node) trackRoots() {
	roots := &cosign.Register{}
	roots.SetNodeTrusted(strings.Repeat("0", 64), true)
	n.roots = roots
	n.store.OnCommit(receipt.SignaturesTable, func(_ ledger.TxID, m ledger.MapWrites) {
		for _, row := range m.Writes {
			s, err := receipt.ParseNodeSignature(row.Value)
			if err != nil {
				n.w.failf("%s committed a signature that cannot be read: %v", n, err)
				return
			}
			roots.ObserveSignature(cosign.Root{ID: s.TxID, Root: s.Root})
		}
	})
}

// checkCosigning lets all others co-sign the commits that a node reports (I15).
func (w *world) checkCosigning(n *node) {
	for s, due := n.roots.NextStatement(); due; s, due = n.roots.NextStatement() {
		for _, r := range s.Roots {
			if !w.reference.isSignature(r.ID) || w.reference.roots[r.ID.Seqno-1] != r.Root {
				w.failf("I15: %s would co-sign a root at %v that was not committed there",
					n, r.ID)
			}
		}
		for _, o := range w.nodes {
			if !o.isRunning() {
				continue
			}
			switch err := o.roots.CheckStatement(s); {
			case err == nil:
				w.stats.Cosigned++
			case errors.Is(err, cosign.ErrMismatch):
				w.failf("I15: %s and %s would co-sign different roots: %v", n, o, err)
			}
		}
		n.roots.ObserveStatement(s)
	}
}
