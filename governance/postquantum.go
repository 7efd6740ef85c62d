// postquantum.go has the rule under which no secret is sealed under RSA or a curve alone. See
// docs/spec/post-quantum.md.
//
// Invariant: the entry that sets the rule is the first of the ledger, or makes a new secret. No
// later entry ends the rule, because each secret opens all earlier ones.

package governance

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

var errCommitments = errors.New("the rule set_post_quantum allows no verifiable_shares, whose commitments give the secret to whoever breaks their curve: leave that setting off")

// IsPostQuantum reports whether the rule is in force.
func IsPostQuantum(tx *kv.Tx) bool { return tx.Map(tables.PostQuantumTable).Has(tables.Z8) }

// PostQuantumFrom returns the first seqno whose ledger secret the rule protects. It returns 0
// without the rule, and if the newest shares or secrets of nodes break it.
func PostQuantumFrom(tx *kv.Tx) ledger.Seqno {
	at, ok := tx.Map(tables.PostQuantumTable).Version(tables.Z8)
	switch {
	case !ok || exposesSecret(tx):
		return 0
	case at == GenesisID.Seqno:
		return at
	}
	return at + 1
}

// exposesSecret reports whether the newest rows have a secret under RSA or a curve alone.
func exposesSecret(tx *kv.Tx) bool {
	dealt, _, errShares := tables.Shares.Get(tx)
	given, _, errSecrets := tables.EncryptedSecrets.Get(tx)
	sealed := slices.Collect(maps.Values(dealt.EncryptedShares))
	for _, parts := range given {
		for _, part := range parts {
			sealed = append(sealed, part.EncryptedSecret)
		}
	}
	return errShares != nil || errSecrets != nil ||
		tx.Map(tables.ShareCommitmentsTable).Has(tables.Z8) ||
		slices.ContainsFunc(sealed, func(b []byte) bool { return !keys.IsHybridCiphertext(b) })
}

// SealForNode seals a ledger secret for a node: for its hybrid key under the rule, and otherwise
// for its RSA key, as CCF does.
func SealForNode(tx *kv.Tx, random io.Reader, id, pem string, secret []byte) ([]byte, error) {
	parse := keys.ParseRecipientPEM
	if IsPostQuantum(tx) {
		parse = keys.ParseHybridRecipientPEM
	}
	key, err := parse([]byte(pem))
	if err != nil {
		return nil, err
	}
	return key.Seal(random, keys.SecretFor(id), secret)
}

// TrustedNodeKeys returns the public encryption keys of the trusted nodes, by their ids.
func TrustedNodeKeys(tx *kv.Tx) (map[string]string, error) {
	pems := map[string]string{}
	err := tables.Nodes.Each(tx, func(id string, n tables.NodeInfo) bool {
		if n.Status == tables.NodeTrusted {
			pems[id] = n.EncryptionPubKey
		}
		return true
	})
	return pems, err
}

// checkHybridNodes refuses, under the rule, the first of some nodes that has no hybrid key.
func checkHybridNodes(tx *kv.Tx, list func(*kv.Tx) (map[string]string, error)) error {
	if !IsPostQuantum(tx) {
		return nil
	}
	pems, err := list(tx)
	for _, id := range slices.Sorted(maps.Keys(pems)) {
		if _, err := keys.ParseHybridRecipientPEM([]byte(pems[id])); err != nil {
			return fmt.Errorf("node %s has no hybrid key, which the rule set_post_quantum demands: replace it by a node of version 0.6.0 or later", id)
		}
	}
	return err
}

// checkHybridShares refuses, under the rule, a state whose next shares would break it. It includes
// members who are not active yet, since they get their share without another vote.
func checkHybridShares(tx *kv.Tx) error {
	if !IsPostQuantum(tx) {
		return nil
	}
	for _, id := range (tables.Bytes{Name: tables.MembersEncryption}).Keys(tx) {
		if pem, _ := tables.MemberKeys.PEM(tx, id); !keys.IsHybridPEM([]byte(pem)) {
			return fmt.Errorf("the recovery key of member %s is not hybrid, which the rule set_post_quantum demands: `concordat gov recovery-key` and `concordat init member` make one", id)
		}
	}
	config, _, err := tables.Config.Get(tx)
	if err == nil && config.VerifiableShares {
		return errCommitments
	}
	return err
}

// checkPostQuantumChange checks what a proposal does under the rule and to it, whichever
// constitution carried it out. It looks only at what the proposal writes, so that members can still
// mend a state that an earlier release has left.
func checkPostQuantumChange(tx *kv.Tx) error {
	ws := tx.WriteSet()
	memberKeys, changesKeys := ws.Map(tables.MembersEncryption)
	for _, w := range memberKeys.Writes {
		if _, err := keys.ParseRecipientPEM(w.Value); errors.Is(err, keys.ErrHybridKey) {
			return fmt.Errorf("the recovery key of member %s: %w: ask for it again", w.Key, err)
		}
	}
	_, changesRule := ws.Map(tables.PostQuantumTable)
	if _, existed := tx.Map(tables.PostQuantumTable).Before(tables.Z8); changesRule && existed {
		return errors.New("the rule set_post_quantum is in force for good, since a later secret under RSA would open all earlier ones: leave its row alone")
	}
	if _, changesConfig := ws.Map(tables.ServiceConfigTable); changesKeys || changesConfig ||
		changesRule {
		if err := checkHybridShares(tx); err != nil {
			return err
		}
	}
	return checkHybridNodes(tx, func(tx *kv.Tx) (map[string]string, error) {
		pems, err := TrustedNodeKeys(tx)
		nodes, _ := ws.Map(tables.NodesInfo)
		maps.DeleteFunc(pems, func(id, _ string) bool {
			return !slices.ContainsFunc(nodes.Writes,
				func(w ledger.Write) bool { return string(w.Key) == id })
		})
		return pems, err
	})
}

// checkPostQuantumRekey refuses a proposal that sets the rule, and makes no new secret after that.
// A replay cannot ask this, because it makes no secrets: the audit reads them in the entry.
func checkPostQuantumRekey(tx *kv.Tx) error {
	ws := tx.WriteSet()
	if _, setsRule := ws.Single(tables.PostQuantumTable); !setsRule {
		return nil
	}
	if _, rekeys := ws.Single(tables.EncryptedSecretsTable); !rekeys || exposesSecret(tx) {
		return constitutionError("Failed to apply(): the rule set_post_quantum needs a rekey after it, in the same proposal", "")
	}
	return nil
}

// isPostQuantum reports whether a service begins under the rule: all its recovery keys are hybrid.
// No setting decides this, so the founder's host cannot leave the rule out.
func (g *Genesis) isPostQuantum() (found bool) {
	for _, m := range g.Members {
		if m.EncryptionKey != "" && !keys.IsHybridPEM([]byte(m.EncryptionKey)) {
			return false
		}
		found = found || m.EncryptionKey != ""
	}
	return found
}

// openSubmission returns the share in a request. A member with a hybrid key seals it for each
// trusted node, so that it depends neither on the connection nor on which node is the primary.
func (n *Node) openSubmission(tx *kv.Tx, memberID string, body submittedShare) ([]byte, error) {
	if err := checkHybridNodes(tx, TrustedNodeKeys); err != nil {
		return nil, newRefusal(InvalidInput, "The share was not taken: %v.", err)
	}
	switch {
	case body.Sealed == nil && IsPostQuantum(tx):
		return nil, newRefusal(InvalidInput, "Under the rule set_post_quantum a share must be sealed for the nodes, and this one is not: submit it with `concordat recover submit-share` of version 0.6.0 or later.")
	case body.Sealed == nil:
		return body.Share, nil
	case n.Rekeys == nil || n.Rekeys.Key == nil || body.Sealed[n.Rekeys.NodeID] == nil:
		return nil, newRefusal(InvalidInput, "The share is not sealed for the primary: submit it again.")
	}
	id := n.Rekeys.NodeID
	if !keys.IsHybridCiphertext(body.Sealed[id]) {
		return nil, newRefusal(InvalidInput, "The share is not sealed for the primary's hybrid key. Shares submitted by others are kept.")
	}
	plain, err := n.Rekeys.Key.Open(keys.SubmissionFor(memberID, id), body.Sealed[id])
	if err != nil {
		return nil, newRefusal(InvalidInput,
			"The share of member %s does not open: %v. Shares submitted by others are kept.",
			formatMemberID(memberID), err)
	}
	return plain, nil
}
