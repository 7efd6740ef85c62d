//go:build integration

package conformance

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

// validFrom returns a start of validity that is in the past for every clock.
func validFrom() time.Time { return time.Now().Add(-48 * time.Hour).UTC().Truncate(time.Second) }

const asn1Time = "060102150405Z"

var nodeChecks = []check{
	{63, "create_on_a_live_node", func(t *tester) {
		t.post("/node/create", nil, nil).Refused(403,
			"InternalError", "Node is not in initial state.")
	}},
	{66, "open_again", func(t *tester) {
		before := t.fetchShares()
		info := t.getGov("/gov/service/info").Must(200)
		t.passProposal(action{
			"transition_service_to_open", args{"next_service_identity": t.serviceCert()},
		})
		t.wantShares(before, false)
		t.getGov("/gov/service/info").Text(info.Body)
	}},
	{67, "another_service_identity", func(t *tester) {
		t.expectInvalid("assert_service_identity at position 0 failed validation",
			action{"assert_service_identity", args{"service_identity": string(t.members[0].cert)}})
		t.passProposal(action{"assert_service_identity", args{"service_identity": t.serviceCert()}})
	}},
	{69, "evidence_for_another_key", func(t *tester) {
		n, other := t.newFakeJoiner(), t.newFakeJoiner()
		n.info.QuoteInfo = other.info.QuoteInfo
		t.expectUnchanged(func() {
			t.join(n, t.primary()).Refused(401,
				"InvalidQuote", "report data does not contain node's public key hash")
		})
	}},
	{70, "evidence_that_is_not_trusted", func(t *tester) {
		n := t.newFakeJoiner()
		n.replaceInQuote("measurement v1", "measurement v2")
		t.join(n, t.primary()).Refused(401, "InvalidQuote",
			"Quote does not contain known enclave measurement")
		n = t.newFakeJoiner()
		n.replaceInQuote(`"host_data":"`, `"host_data":"`+strings.Repeat("0", 64)+`","was":"`)
		n.replaceInQuote(n.quotePart(`,"was":"`), "")
		t.join(n, t.primary()).Refused(401, "InvalidQuote", "Quote host data is not authorised")
		checkRecordedSNPMachine(t)
	}},
	{71, "joining_through_a_backup", func(t *tester) {
		r := t.join(t.newFakeJoiner(), t.backup()).Must(308)
		fixture.Equal(t, r.Header.Get("Location"), t.primary().url+"/node/join", "location")
	}},
	{72, "joining_after_retirement", func(t *tester) {
		n := t.addPendingNode()
		t.trustNode(n.id, 7)
		t.removeNode(n.id)
		t.join(n, t.primary()).Refused(400, "InvalidNodeState")
		t.waitRemovable(n.id)
		t.join(n, t.primary()).Refused(400, "InvalidNodeState")
		t.deleteNode(n.id).Must(200)
	}},
	{74, "address_of_another_node", func(t *tester) {
		n, other := t.addPendingNode(), t.newFakeJoiner()
		other.info.NodeToNodeInterface = n.info.NodeToNodeInterface
		t.join(other, t.primary()).Refused(400, "NodeAlreadyExists")
		t.removeNode(n.id)
	}},
	{75, "trust_and_its_validity", checkTrustValidity},
	{76, "removing_nodes", func(t *tester) {
		n := t.addPendingNode()
		t.removeNode(n.id)
		t.getGov("/gov/service/nodes/"+n.id).Refused(404, "ResourceNotFound")
		n = t.addPendingNode()
		t.trustNode(n.id, 7)
		t.deleteNode(n.id).Refused(400, "NodeNotRetiredCommitted")
		t.removeNode(n.id)
		t.getGov("/gov/service/nodes/"+n.id).Must(200).HasValue("Retired", "status")
		t.waitRemovable(n.id)
		t.getGov("/gov/service/nodes/"+n.id).Must(200).HasValue(true, "retiredCommitted")
		t.deleteNode(n.id).Must(200).Text("true")
		t.deleteNode(n.id).Refused(404, "ResourceNotFound")
		t.getGov("/gov/service/nodes/"+n.id).Refused(404, "ResourceNotFound")
	}},
	{77, "pending_nodes_do_not_count", func(t *tester) {
		var ids []string
		for range t.peers {
			ids = append(ids, t.addPendingNode().id)
		}
		t.passProposal()
		t.waitCommitted()
		for _, id := range ids {
			t.removeNode(id)
		}
	}},
	{78, "validity_of_a_node", func(t *tester) {
		p := t.backup()
		before := service.ServedCert(t, p.url)
		from := validFrom()
		t.passProposal(action{
			"set_node_certificate_validity", args{
				"node_id": p.id, "valid_from": from.Format(asn1Time), "validity_period_days": 200,
			},
		})
		want := from.AddDate(0, 0, 200).Add(-time.Second)
		service.Wait(t, "the new certificate is served", func() bool {
			return service.ServedCert(t, p.url).NotAfter.Equal(want)
		})
		after := service.ServedCert(t, p.url)
		if !bytes.Equal(before.RawSubjectPublicKeyInfo, after.RawSubjectPublicKeyInfo) ||
			keys.CertKeyID(after) != p.id {
			t.Error("the node has another key")
		}
	}},
	{79, "validity_of_the_service", func(t *tester) {
		before := t.serviceCert()
		from := validFrom()
		t.passProposal(action{
			"set_service_certificate_validity",
			args{"valid_from": from.Format(asn1Time), "validity_period_days": 300},
		})
		after := t.serviceCert()
		if after == before || t.getGov("/gov/service/info").Must(200).Str("certificate") != after {
			t.Error("the certificate is not served everywhere")
		}
		old := pki.Parse(t, before)
		renewed := pki.Parse(t, after)
		if !bytes.Equal(old.RawSubjectPublicKeyInfo, renewed.RawSubjectPublicKeyInfo) ||
			!renewed.NotAfter.Equal(from.AddDate(0, 0, 300).Add(-time.Second)) {
			t.Errorf("key or validity are not as they should be: %v", renewed.NotAfter)
		}
	}},
	{80, "host_data_and_policy", func(t *tester) {
		policy := "package policy"
		sum := sha256.Sum256([]byte(policy))
		host := hex.EncodeToString(sum[:])
		t.expectInvalid("add_snp_host_data at position 0 failed validation",
			action{"add_snp_host_data", args{"host_data": host, "security_policy": "another"}})
		open := t.openProposal()
		t.passProposal(action{
			"add_snp_host_data", args{"host_data": host, "security_policy": policy},
		})
		t.getGov("/gov/members/proposals/"+open).Must(200).HasValue("Dropped", "proposalState")
		t.getGov("/gov/service/join-policy").Must(200).HasValue(policy, "snp", "hostData", host)
		open = t.openProposal()
		t.passProposal(action{"remove_snp_host_data", args{"host_data": host}})
		t.getGov("/gov/members/proposals/"+open).Must(200).HasValue("Open", "proposalState")
	}},
	{81, "data_of_nodes", func(t *tester) {
		n := t.addPendingNode()
		for _, id := range []string{n.id, t.peers[1].id} {
			for _, data := range []any{
				"plain text", map[string]any{"rack": 5.0, "where": []any{"x", nil}},
			} {
				t.passProposal(action{"set_node_data", args{"node_id": id, "node_data": data}})
				if got := t.get("/node/network/nodes/" +
					id).Must(200).Value("node_data"); fmt.Sprint(got) != fmt.Sprint(data) {
					t.Errorf("node_data %v, want %v", got, data)
				}
			}
		}
		t.removeNode(n.id)
	}},
	{86, "no_previous_identity", func(t *tester) {
		t.get("/node/service/previous_identity").Refused(404, "ResourceNotFound")
	}},
}

// quotePart returns the evidence from a text to the next quotation mark.
func (n *fakeJoiner) quotePart(from string) string {
	_, rest, _ := strings.Cut(string(n.info.QuoteInfo.Quote), from)
	value, _, _ := strings.Cut(rest, `"`)
	return from + value + `"`
}

func (t *tester) serviceCert() string {
	t.Helper()
	return t.get("/node/network").Must(200).Str("service_certificate")
}

func (t *tester) trustNode(id string, days int) {
	t.Helper()
	t.passProposal(action{
		"transition_node_to_trusted", args{
			"node_id": id, "valid_from": validFrom().Format(asn1Time), "validity_period_days": days,
		},
	})
}

func checkTrustValidity(t *tester) {
	n := t.addPendingNode()
	from := validFrom()
	t.expectApplyFails("Failed to apply(): Error: ", action{
		"transition_node_to_trusted", args{
			"node_id": n.id, "valid_from": from.Format(asn1Time), "validity_period_days": 366,
		},
	})
	t.getGov("/gov/service/nodes/"+n.id).Must(http.StatusOK).HasValue("Pending", "status")
	t.passProposal(action{
		"transition_node_to_trusted", args{"node_id": n.id, "valid_from": from.Format(asn1Time)},
	})
	r := t.getGov("/gov/service/nodes/" + n.id).Must(http.StatusOK)
	cert, err := keys.ParseCertPEM([]byte(r.Str("certificate")))
	if err != nil {
		t.Fatalf("%v in %s", err, r.Body)
	}
	if want := from.AddDate(0, 0, 365).Add(-time.Second); r.Str("status") != "Trusted" ||
		!cert.NotAfter.Equal(want) || !cert.NotBefore.Equal(from) {
		t.Errorf("%s from %v to %v, want %v to %v", r.Str("status"), cert.NotBefore,
			cert.NotAfter, from, want)
	}
	t.purgeNode(n.id)
}
