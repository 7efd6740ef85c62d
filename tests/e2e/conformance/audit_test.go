//go:build integration

package conformance

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"concordat/governance/constitution"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func (t *tester) wantTables(e *ledger.Entry, want ...string) {
	t.Helper()
	var got []string
	for _, m := range e.Public.Writes {
		got = append(got, m.Name)
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("%s touches\n%s\nwant\n%s", e.ID(), strings.Join(got, "\n"),
			strings.Join(want, "\n"))
	}
}

// documentedTables are the tables in CCF's reference, without "public:ccf.".
var documentedTables = strings.Fields(`gov.constitution gov.members.certs gov.members.encryption_public_keys gov.members.info gov.members.acks
	gov.users.certs gov.users.info gov.nodes.info gov.nodes.endorsed_certificates gov.nodes.code_ids gov.nodes.virtual.measurements
	gov.nodes.virtual.host_data gov.nodes.snp.measurements gov.nodes.snp.host_data gov.nodes.snp.uvm_endorsements gov.nodes.snp.tcb_versions
	gov.service.info gov.service.config gov.service.previous_service_identity gov.proposals gov.proposals_info gov.cose_history gov.history
	gov.cose_recent_proposals gov.modules gov.modules_quickjs_bytecode gov.modules_quickjs_version gov.interpreter.flush gov.js_runtime_options
	gov.endpoints gov.tls.ca_cert_bundles gov.jwt.issuers gov.jwt.public_signing_keys_metadata_v2 gov.jwt.public_signing_keys_metadata
	gov.jwt.public_signing_key gov.jwt.public_signing_key_issuer internal.signatures internal.cose_signatures internal.tree
	internal.recovery_shares internal.historical_encrypted_ledger_secret internal.encrypted_ledger_secrets internal.encrypted_submitted_shares
	internal.snapshot_evidence internal.previous_service_last_signed_root internal.previous_service_identity_endorsement internal.last_recovery_type
	internal.concordat.secret_outdated internal.concordat.script_inputs`) // the last two are Concordat's own

var auditChecks = []check{
	{102, "ballots_votes_and_signatures", func(t *tester) {
		for range 10 { // in case this check runs alone
			t.passProposal()
		}
		for _, p := range t.peers {
			t.waitCommittedAt(p)
			t.auditGovernance(p)
		}
	}},
	{103, "documented_tables", func(t *tester) {
		seen := map[string]bool{}
		list := t.readLedger(t.nextPeer())
		for _, e := range list {
			for _, m := range e.Public.Writes {
				if name, ok := strings.CutPrefix(m.Name, "public:ccf."); ok &&
					name != "gov.conformance" {
					seen[name] = true
				}
			}
		}
		for name := range seen {
			if !slices.Contains(documentedTables, name) {
				t.Errorf("public:ccf.%s is not documented", name)
			}
		}
		var text string
		row, _ := list[0].Public.Writes.Single("public:ccf.gov.constitution")
		if err := json.Unmarshal(row, &text); err != nil || text != constitution.Development() {
			t.Errorf("the genesis does not hold the constitution: %v", err)
		}
	}},
	{108, "secrets_of_recorded_ledgers", checkRecordedSecrets},
}

type infoRow struct {
	State    string                     `json:"state"`
	Ballots  map[string]string          `json:"ballots"`
	Votes    map[string]bool            `json:"final_votes"`
	Failures map[string]json.RawMessage `json:"vote_failures"`
}

// auditGovernance checks every outcome and every signed request in a ledger.
func (t *tester) auditGovernance(p *peer) {
	certs := map[string]string{}
	closed, requests := 0, 0
	for _, e := range t.readLedger(p) {
		ws := e.Public.Writes
		rows, _ := ws.Map("public:ccf.gov.proposals_info")
		for _, w := range rows.Writes {
			closed += t.checkOutcomeRow(e.ID(), w)
		}
		signed, _ := ws.Map("public:ccf.gov.cose_history")
		for _, w := range signed.Writes {
			t.verifySignedRequest(e.ID(), certs[string(w.Key)], w)
			requests++
		}
		members, _ := ws.Map("public:ccf.gov.members.certs")
		for _, w := range members.Writes {
			certs[string(w.Key)] = string(w.Value)
		}
	}
	if closed < 10 || requests < 30 {
		t.Errorf("%s: only %d outcomes and %d requests were looked at", p.name, closed, requests)
	}
}

// checkOutcomeRow checks one row, and counts it if it is final.
func (t *tester) checkOutcomeRow(id ledger.TxID, w ledger.Write) int {
	var row infoRow
	if err := json.Unmarshal(w.Value, &row); err != nil {
		t.Errorf("%s: %v", id, err)
		return 0
	}
	switch row.State {
	case "Accepted", "Rejected":
		counted := slices.Collect(maps.Keys(row.Votes))
		for voter := range row.Failures {
			if _, both := row.Votes[voter]; both {
				t.Errorf("%s: %s both voted and failed", id, voter)
			}
			counted = append(counted, voter)
		}
		slices.Sort(counted)
		if cast := slices.Sorted(maps.Keys(row.Ballots)); !slices.Equal(cast, counted) {
			t.Errorf("%s: ballots of %v, counted %v", id, cast, counted)
		}
		return 1
	case "Open", "Withdrawn", "Dropped":
		return 0
	}
	t.Errorf("%s: a proposal is %s", id, row.State)
	return 0
}

func (t *tester) verifySignedRequest(id ledger.TxID, certPEM string, w ledger.Write) {
	var envelope []byte
	if err := json.Unmarshal(w.Value, &envelope); err != nil {
		t.Errorf("%s: %v", id, err)
		return
	}
	req, err := cose.ParseGov(envelope)
	if err != nil {
		t.Errorf("%s: %v", id, err)
		return
	}
	cert, err := keys.ParseCertPEM([]byte(certPEM))
	if err != nil {
		t.Errorf("%s: the signer %s has no certificate: %v", id, w.Key, err)
		return
	}
	key, err := keys.CertKey(cert)
	if err == nil {
		err = req.Verify(key)
	}
	if err != nil || req.Kid != string(w.Key) {
		t.Errorf("%s: request of %s under %s: %v", id, req.Kid, w.Key, err)
	}
}

// checkRecordedSecrets opens the private part of every recorded ledger with the recovery keys of
// its members.
func checkRecordedSecrets(t *tester) {
	dirs, err := filepath.Glob(filepath.Join(fixture.Dir(t, "ccf-ledgers"), "*", "ledger"))
	if err != nil || len(dirs) < 4 {
		t.Fatalf("%d ledgers, %v", len(dirs), err)
	}
	for _, dir := range dirs {
		o := audit.Options{}
		names := fixture.Find(t, filepath.Dir(dir), "common", "member*_enc_privk.pem")
		for _, name := range names {
			o.RecoveryKeys = append(o.RecoveryKeys, fixture.File(t, name))
		}
		r, err := audit.Verify([]string{dir}, o)
		if err != nil || !r.OK() || r.Opened == 0 {
			t.Errorf("%s: %d private parts opened, %v", dir, r.Opened, err)
		}
	}
}

// readLedger returns every entry in a node's files, from the first on.
func (t *tester) readLedger(p *peer) []*ledger.Entry {
	t.Helper()
	return service.Ledger(t, filepath.Join(p.dir, "ledger"))
}

// readEntry returns one transaction in a node's files.
func (t *tester) readEntry(p *peer, id ledger.TxID) *ledger.Entry {
	t.Helper()
	t.waitCommittedAt(p)
	for _, e := range t.readLedger(p) {
		if e.ID() == id {
			return e
		}
	}
	t.Fatalf("%s has no entry %s", p.name, id)
	return nil
}

// ledgerSecret returns the secret that members recover with their shares, as in a disaster.
func (t *tester) ledgerSecret() *secret.Secret {
	t.Helper()
	p := t.nextPeer()
	t.waitCommittedAt(p)
	all := map[string]*keys.EncryptionKey{}
	for _, m := range t.members {
		all[m.id] = m.enc
	}
	return service.RecoverSecret(t, t.readLedger(p), all, threshold)
}
