package membership

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// The nodes that CCF refused get the same answers here.
func TestRecordedRefusals(t *testing.T) {
	cert := certificate(t, "join_wire/common/joiner_cert.pem")
	for name, reason := range map[string]Reason{
		"error_unknown_measurement": BadQuote, "error_unknown_host_data": BadQuote,
		"error_wrong_report_data": BadQuote,
		"error_snp_on_garbage":    BadQuote, "error_csr_other_key": BadCSR,
	} {
		t.Run(name, func(t *testing.T) {
			r := exchange(t, "join_wire/wire/"+name+".json")
			req := fixture.Must(ParseRequest(r.Request.Body))(t)
			for _, status := range []tables.ServiceStatus{
				tables.ServiceOpen, tables.ServiceOpening,
			} {
				w := newTestEnv(t, status)
				_, err := w.requestJoin(req, cert, true)
				w.refused(err, reason, r.message(t))
			}
		})
	}
}

func TestRecordedBadRequests(t *testing.T) {
	for _, name := range []string{
		"error_missing_fields", "error_missing_startup_seqno", "error_bad_format",
	} {
		r := exchange(t, "join_wire/wire/"+name+".json")
		if _, err := ParseRequest(r.Request.Body); err == nil || err.Error() != r.message(t) {
			t.Errorf("%s:\n got %v\nwant %s", name, err, r.message(t))
		}
	}
	for name, body := range map[string]string{
		"no object":            `[]`,
		"a list of interfaces": `{"node_info_network":{"node_to_node_interface":{"bind_address":"a:1"},"rpc_interfaces":[]}}`,
		"not JSON":             `{bad`, "nothing": ``, "deep": strings.Repeat(`[`, 10000),
		"text":     `{"node_info_network":"x"}`,
		"too long": `{"a":"` + strings.Repeat("x", MaxRequest) + `"}`,
	} {
		if _, err := ParseRequest([]byte(body)); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

// Checks each bound with a value just above it.
func TestOversizedRequests(t *testing.T) {
	for name, spoil := range map[string]func(n *node){
		"interfaces": func(n *node) {
			for i := range maxInterfaces {
				n.info.RPCInterfaces[fmt.Sprint(i)] = jsondoc.Opaque(`{"bind_address":"a:1"}`)
			}
		},
		"an address": func(n *node) {
			n.info.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"` +
				strings.Repeat("a", maxAddress+1) + `"}`)
		},
		"a name": func(n *node) {
			n.info.RPCInterfaces[strings.Repeat("n", maxName+1)] =
				jsondoc.Opaque(`{"bind_address":"a:1"}`)
		},
		"a quote":           func(n *node) { n.info.QuoteInfo.Quote = make([]byte, maxQuote+3) },
		"an encryption key": func(n *node) { n.info.EncryptionPubKey = "no key" },
		"no bind address": func(n *node) {
			n.info.NodeToNodeInterface = jsondoc.Opaque(`{"published_address":"a:1"}`)
		},
		"a numeric address": func(n *node) {
			n.info.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":1}`)
		},
		"an unknown format": func(n *node) { n.info.QuoteInfo.Format = "OE_SGX_v2" },
		"endorsements > max": func(n *node) {
			n.info.QuoteInfo.Endorsements = make([]byte, maxQuote+3)
		},
	} {
		n := newNode(t, here)
		spoil(n)
		body := fixture.Must(Encode(&n.info, nil))(t)
		if _, err := ParseRequest(body); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// Reading and writing the request of a CCF node gives the same bytes.
func TestRequestOfARealJoiner(t *testing.T) {
	var r struct {
		Text string `json:"body_text"`
	}
	fixture.JSON(t, &r, "ccf-services", "join_wire/wire_real_joiner/2_post.json")
	req := fixture.Must(ParseRequest([]byte(r.Text)))(t)
	if got := fixture.Must(Encode(&req.Info, req.Startup))(t); string(got) != r.Text {
		t.Errorf("encoded again\n%s\nwas\n%s", got, r.Text)
	}
}

// Reads the responses of CCF nodes and writes them again.
func TestRecordedAnswers(t *testing.T) {
	for _, name := range []string{
		"join_wire/wire/opening_unknown_node_becomes_trusted",
		"join_wire/wire/opening_trusted_node_again",
		"join_wire/wire/recovering_unknown_node_becomes_trusted_public_only",
		"join_wire/wire/open_unknown_node_pending_without_csr",
		"trio_log/wire/1_join_open_unknown_node",
		"trio_log/wire/6_join_trusted", "trio_log/wire/7_join_trusted_after_rekey",
	} {
		text := exchange(t, name+".json").Response.BodyText
		a := fixture.Must(ParseResponse([]byte(text)))(t, name)
		fixture.Equal(t, string(fixture.Must(a.Encode())(t)), text, name,
			"the answer written again differs")
	}
}

func TestRowsOfRecordedJoins(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	r := exchange(t, "trio_log/wire/1_join_open_unknown_node.json")
	cert := certificate(t, "trio_log/common/fakenode_cert.pem")
	response := fixture.Must(w.requestJoin(fixture.Must(ParseRequest(r.Request.Body))(t), cert,
		true))(t)
	fixture.Equal(t, string(fixture.Must(response.Encode())(t)), r.Response.BodyText, "answer")
	var got []byte
	w.read(func(tx *kv.Tx) { got, _ = tx.Map(tables.NodesInfo).Get([]byte(response.NodeID)) })
	fixture.DeepEqual(t, got, recordedRow(t, response.NodeID), "row")
}

func TestOpeningTrustsAtOnce(t *testing.T) {
	for _, status := range []tables.ServiceStatus{tables.ServiceOpening, tables.ServiceRecovering} {
		w := newTestEnv(t, status)
		n := newNode(t, here)
		a := w.joined(n, true)
		if a.Status != tables.NodeTrusted || a.NodeID != n.id || a.Network == nil ||
			a.Network.ServiceStatus != status {
			t.Fatalf("answer %s %s %v", a.Status, a.NodeID, a.Network)
		}
		cert := pki.Parse(t, a.Network.Endorsed)
		fixture.Check(t, cert.CheckSignatureFrom(w.cert))
		if keys.CertValidity(cert) != keys.CertValidity(n.cert) || keys.CertKeyID(cert) != n.id {
			t.Error("the endorsed certificate has another window or key than the node's own")
		}
		row, _ := w.row(n.id)
		if row.Status != tables.NodeTrusted || row.LedgerSecretSeqno == nil ||
			*row.LedgerSecretSeqno != 1 {
			t.Errorf("row %+v", row)
		}
		w.read(func(tx *kv.Tx) {
			if pem, _ := tables.EndorsedCerts.PEM(tx, n.id); pem != a.Network.Endorsed {
				t.Error("the table has another endorsed certificate")
			}
		})
		// any node can answer one that is known
		again := w.joined(n, false)
		if again.NodeID != "" || again.Network == nil ||
			again.Network.Endorsed != a.Network.Endorsed {
			t.Errorf("asked again: %q %v", again.NodeID, again.Network)
		}
	}
}

func TestOpenLeavesItToTheMembers(t *testing.T) {
	for _, status := range []tables.ServiceStatus{tables.ServiceOpen, tables.ServiceWaiting} {
		w := newTestEnv(t, status)
		n := newNode(t, here)
		for range 2 {
			a := w.joined(n, true)
			if a.Status != tables.NodePending || a.NodeID != n.id || a.Network != nil {
				t.Fatalf("answer %+v", a)
			}
		}
		if row, _ := w.row(n.id); row.Status != tables.NodePending ||
			row.LedgerSecretSeqno != nil {
			t.Errorf("row %+v", row)
		}
		w.trust(n.id, 1)
		a := w.joined(n, false)
		if a.Status != tables.NodeTrusted || a.NodeID != n.id || a.Network == nil {
			t.Fatalf("trusted: %+v", a)
		}
		w.set(n, tables.NodeRetired)
		w.refuses(n, BadState, "Joining node is not in expected state (RETIRED).")
	}
}

// A node that is trusted now, with or without a vote, may not be after an election. The service's
// key and ledger secrets cannot be taken back.
func TestSecretsWaitForTheCommit(t *testing.T) {
	for _, status := range []tables.ServiceStatus{
		tables.ServiceOpen, tables.ServiceOpening, tables.ServiceRecovering,
	} {
		w := newTestEnv(t, status)
		n := newNode(t, here)
		w.joined(n, true)
		w.give.Committed = w.store.Head().Seqno
		w.trust(n.id, 1)
		for _, primary := range []bool{true, false} {
			a := fixture.Must(w.requestJoinUncommitted(n.request(t, nil), n.cert, primary))(t)
			if a.Status != tables.NodePending || a.NodeID != n.id || a.Network != nil {
				t.Errorf("%s, before the commit: %s %v", status, a.Status, a.Network != nil)
			}
		}
		if a := w.joined(n, false); a.Status != tables.NodeTrusted || a.Network == nil {
			t.Errorf("%s, after the commit: %s", status, a.Status)
		}
	}
}

// A node that is trusted without a vote gets its own vote only when it is near the end of the
// ledger. Until then it may fetch the ledger.
func TestALongLedgerIsFetchedFirst(t *testing.T) {
	for _, status := range []tables.ServiceStatus{tables.ServiceOpening, tables.ServiceRecovering} {
		w := newTestEnv(t, status)
		n := newNode(t, here)
		caught := false
		w.give.CaughtUp = func(id string) bool { return caught && id == n.id }
		for range 2 {
			a := w.joined(n, true)
			if row, _ := w.row(n.id); a.Status != tables.NodePending || a.Network != nil ||
				row.Status != tables.NodePending {
				t.Fatalf("far behind: %s, its row is %s", a.Status, row.Status)
			}
		}
		caught = true
		_, err := w.requestJoin(n.request(t, nil), n.cert, false)
		w.refused(err, NotPrimary, "")
		a := w.joined(n, true)
		if row, _ := w.row(n.id); a.Status != tables.NodeTrusted || a.Network == nil ||
			row.Status != tables.NodeTrusted {
			t.Errorf("close to the end: %s, its row is %s", a.Status, row.Status)
		}
	}
}

func TestBackupsSendToThePrimary(t *testing.T) {
	for _, status := range []tables.ServiceStatus{tables.ServiceOpen, tables.ServiceOpening} {
		w := newTestEnv(t, status)
		n := newNode(t, here)
		_, err := w.requestJoin(n.request(t, nil), n.cert, false)
		w.refused(err, NotPrimary, "Node is not primary; cannot handle write")
	}
}

func TestStartupSeqnoComesFirst(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	w.give.Startup = 15
	n := newNode(t, here)
	old, same := ledger.Seqno(1), ledger.Seqno(15)
	for _, primary := range []bool{true, false} {
		_, err := w.requestJoin(n.request(t, &old), n.cert, primary)
		r := exchange(t, "trio_log/wire/9_join_startup_seqno_old_to_node2.json")
		w.refused(err, StartupOld, r.message(t))
	}
	fixture.Must(w.requestJoin(n.request(t, &same), n.cert, true))(t)
	if _, err := w.requestJoin(n.request(t, &old), n.cert, true); err == nil {
		t.Error("a node that is known may start from too far back")
	}
	w.joined(n, true)
}

func TestSecretsEndWhereTheNodeWasTrusted(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	n := newNode(t, here)
	w.joined(n, true)
	w.addSecret(45, new(ledger.Seqno(44)))
	w.trust(n.id, 45)
	w.addSecret(81, new(ledger.Seqno(80)))
	a := w.joined(n, true)
	if len(a.Network.Secrets) != 2 || a.Network.Secrets[1].Start != 45 {
		t.Errorf("secrets %v", a.Network.Secrets)
	}
	w.trust(n.id, 46)
	if _, err := w.requestJoin(n.request(t, nil), n.cert, true); err == nil {
		t.Error("secrets were given although none starts where the node was trusted")
	}
}

func TestAddressesAreUnique(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	first, second := newNode(t, here), newNode(t, here)
	w.joined(first, true)
	second.quote("untrusted", trustedHost, attest.ReportData{}) // the address is checked first
	w.refuses(second, AlreadyExists,
		"A node with the same published node address 127.0.0.1:1 already exists (node id: n["+first.id+"]).")
	w.set(first, tables.NodeRetired)
	second = newNode(t, here)
	w.joined(second, true) // as in CCF, at once

	unpublished := newNode(t, "x")
	unpublished.info.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"127.0.0.1:1"}`)
	w.joined(unpublished, true)
}

// The next node on that machine may take it before members have removed the row.
func TestAddressOfADeadNode(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	first, second := newNode(t, here), newNode(t, here)
	w.joined(first, true)
	w.set(first, tables.NodeTrusted)
	runs := true
	w.joins.IsRunning = func(id string) bool { return runs && id == first.id }
	w.refuses(second, AlreadyExists,
		"A node with the same published node address 127.0.0.1:1 already exists (node id: n["+first.id+"]).")
	runs = false
	fixture.Equal(t, w.joined(second, true).Status, tables.NodePending, "it is")
	// The second one dies before members have decided. No operator would ever remove its row.
	third := newNode(t, here)
	third.quote("untrusted", trustedHost, attest.BindKey(third.key.SPKI()))
	w.refuses(third, BadQuote, "") // and wrote nothing
	third = newNode(t, here)
	w.joined(third, true)
	for n, want := range map[*node]bool{first: true, second: false, third: true} {
		if _, ok := w.row(n.id); ok != want {
			t.Errorf("a row is there: %v, want %v", ok, want)
		}
	}
}

func TestRaftIdentitiesAreUnique(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	n := newNode(t, here)
	twin := n.id[:16] + strings.Repeat("0", 48)
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.Nodes.Put(tx, twin, tables.NodeInfo{
			Status: tables.NodeRetired, RetiredCommitted: true,
		}))
	})
	w.refuses(n, AlreadyExists, "")
	for _, id := range []string{
		strings.Repeat("0", 64), strings.Repeat("f", 64),
		strings.Repeat("f", 15) + "e" + strings.Repeat("0", 48), "", "zz" + strings.Repeat("0", 62),
		strings.Repeat("0", 63),
	} {
		if raft, ok := RaftID(id); ok {
			t.Errorf("%s is a node id with raft id %d", id, raft)
		}
	}
	if raft, ok := RaftID("00000000000000ff" + strings.Repeat("0", 48)); !ok || raft != 255 {
		t.Errorf("got %d %v", raft, ok)
	}
}

func TestClientCertificateMustBeANodes(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	n := newNode(t, here)
	_, err := w.requestJoin(n.request(t, nil), &x509.Certificate{}, true)
	w.refused(err, BadKey, "")
}

func TestNoServiceYet(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	w.put(func(tx *kv.Tx) { tx.Map(tables.ServiceInfoTable).Delete(tables.Z8) })
	n := newNode(t, here)
	w.refuses(n, NoService, "No service is available to accept new node.")
}

func TestBadCSR(t *testing.T) {
	for _, status := range []tables.ServiceStatus{tables.ServiceOpen, tables.ServiceOpening} {
		w := newTestEnv(t, status)
		n := newNode(t, here)
		n.info.CertificateSigningRequest =
			"-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"
		w.refuses(n, BadCSR, "")
		n.info.CertificateSigningRequest = ""
		a := w.joined(n, true)
		if a.Network != nil && a.Network.Endorsed != "" {
			t.Error("a node that asked for no certificate got one")
		}
	}
}

// No way to print a response shows its secrets.
func TestAnswersNeverPrint(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpening)
	n := newNode(t, here)
	a := w.joined(n, true)
	asJSON, _ := json.Marshal(a)
	key := fixture.Must(w.give.Key.PEM())(t)
	for _, text := range []string{
		fmt.Sprint(a), fmt.Sprintf("%+v", *a), fmt.Sprintf("%#v", a.Network),
		fmt.Sprint(*a.Network), string(asJSON),
	} {
		if strings.Contains(text, "PRIVATE") || strings.Contains(text, "raw_key") ||
			strings.Contains(text, string(key[60:90])) {
			t.Errorf("printed %.100s", text)
		}
	}
}

func TestParseAnswerRefuses(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpening)
	n := newNode(t, here)
	a := w.joined(n, true)
	good := string(fixture.Must(a.Encode())(t))
	parsed := fixture.Must(ParseResponse([]byte(good)))(t)
	fixture.Equal(t, len(fixture.Must(parsed.Network.Chain())(t).Links()), 1, "chain")
	other := newTestEnv(t, tables.ServiceOpening)
	otherKey, _ := json.Marshal(string(fixture.Must(other.give.Key.PEM())(t)))
	ownKey, _ := json.Marshal(string(fixture.Must(w.give.Key.PEM())(t)))
	for name, body := range map[string]string{
		"nothing": ``, "another status": strings.Replace(good, `"Trusted"`, `"Retired"`, 1),
		"secrets for a pending node": strings.Replace(good, `"Trusted"`, `"Pending"`, 1),
		"no network":                 `{"node_status":"Trusted"}`,
		"no secrets": strings.Replace(good,
			`"ledger_secrets":[[1,`, `"ledger_secrets":[],"x":[[1,`, 1),
		"another key": strings.Replace(good, string(ownKey), string(otherKey), 1),
		"long":        good + strings.Repeat(" ", MaxResponse),
		"start at 0": strings.Replace(good,
			`"ledger_secrets":[[1,`, `"ledger_secrets":[[0,`, 1),
		"a short secret": strings.Replace(good,
			`"raw_key":"`, `"raw_key":"AAAA","x":"`, 1),
	} {
		if body == good {
			t.Fatalf("%s: the test did not change the answer", name)
		}
		if _, err := ParseResponse([]byte(body)); err == nil {
			t.Errorf("%s: accepted", name)
		} else if strings.Contains(err.Error(), "PRIVATE") {
			t.Errorf("%s: the error quotes the answer", name)
		}
	}
}
