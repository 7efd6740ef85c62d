package approve

import (
	"crypto/tls"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"concordat/ledger/cose"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// The program that members have listed, and one that an operator has made.
const knownProgram, otherProgram = "program", "the operator's program"

func prove(t *testing.T, program string, about *pki.Identity) *attest.Evidence {
	p := fixture.Must(virtual.New(strings.NewReader(program)))(t)
	return fixture.Must(p.Attest(attest.BindKey(about.Key.SPKI())))(t)
}

func claimsOf(t *testing.T, program string) *attest.Claims {
	return fixture.Must(virtual.Verifier{}.Verify(prove(t, program, pki.Authority(t, "any"))))(t)
}

// holder is a node with the secrets of a recovery.
type holder struct {
	*pki.Identity
	evidence *attest.Evidence
}

func (h holder) quote() map[string]any {
	return map[string]any{"format": h.evidence.Format, "raw": h.evidence.Quote, "node_id": h.Key.ID()}
}

// fakeNode is a node of a service. It opens after one vote and one share, whatever else it shows.
type fakeNode struct {
	url string

	mu sync.Mutex
	service
	// own is the answering node, and holders are all that it lists.
	own     holder
	holders []holder
	// These are what it says about itself. shown is the service's certificate in GET /node/network,
	// and governed the one in GET /gov/service/info.
	status, state, primary, shown, governed, previous string
	vacant                                            []map[string]string
	firstReceipt                                      []byte
	// proposal is the text of its only one, and signature the answer about who signed that.
	proposal  []byte
	signature map[string]any
	dealt     client.EncryptedShare

	// signed counts the signed requests that it got, and shares has those among them.
	signed int
	shares [][]byte
}

func serve(s service, previous []byte, status string) *fakeNode {
	n := &fakeNode{status: status, state: stagePublic}
	n.become(s, previous)
	server := httptest.NewUnstartedServer(n)
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		return &tls.Config{Certificates: []tls.Certificate{n.own.TLS()}}, nil
	}}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0) // handshakes fail on purpose
	server.StartTLS()
	s.t.Cleanup(server.Close)
	n.url = server.URL
	return n
}

// become makes it the honest and only node of a service.
func (n *fakeNode) become(s service, previous []byte) {
	n.service, n.own = s, holder{s.node, prove(s.t, knownProgram, s.node)}
	n.holders, n.primary, n.firstReceipt = []holder{n.own}, s.node.Key.ID(), s.receipt()
	n.shown, n.governed, n.previous = string(s.id.PEM), string(s.id.PEM), string(previous)
}

// addHolder lets another node join, and returns it.
func (n *fakeNode) addHolder(program string) *holder {
	id := pki.Host(n.t, "node", n.id)
	n.holders = append(n.holders, holder{id, prove(n.t, program, id)})
	return &n.holders[len(n.holders)-1]
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var answer any
	if r.Method == http.MethodPost {
		w.Header().Set("x-ms-ccf-transaction-id", n.next().String())
		answer = n.post(r)
	} else {
		answer = n.get(r)
	}
	switch a := answer.(type) {
	case nil:
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, `{"error":{"code":"ResourceNotFound"}}`)
	case int:
		w.WriteHeader(a)
	case []byte:
		_, _ = w.Write(a)
	default:
		_ = json.NewEncoder(w).Encode(a)
	}
}

const proposalsPath, proposalID = "/gov/members/proposals", "beef"

func (n *fakeNode) get(r *http.Request) any {
	type object = map[string]any
	var list []any
	switch r.URL.Path {
	case "/node/network":
		return object{"service_certificate": n.shown, "service_status": n.status, "primary_id": n.primary}
	case "/gov/service/info":
		return client.ServiceInfo{
			Status: n.status, Certificate: n.governed, Created: n.fromEnd(1).ID().String(),
		}
	case "/node/state":
		return object{"state": n.state}
	case "/node/service/previous_identity":
		return previousView{Cert: n.previous}
	case "/node/quotes/self":
		return n.own.quote()
	case "/node/quotes":
		for _, h := range n.holders {
			list = append(list, h.quote())
		}
		return object{"quotes": list}
	case "/gov/service/nodes":
		for _, h := range n.holders {
			list = append(list, object{
				"nodeId": h.Key.ID(), "status": "Trusted", "certificate": string(h.PEM),
				"rpcInterfaces": object{"main": object{"publishedAddress": r.Host}},
			})
		}
		return object{"value": list}
	case "/node/network/vacant_seats":
		return object{"seats": n.vacant}
	case "/node/receipt":
		return n.firstReceipt
	case "/node/service/edge":
		seqno, _ := strconv.ParseUint(r.FormValue("seqno"), 10, 64)
		return fixture.Must(n.edges()(seqno))(n.t)
	case "/node/tx":
		return object{"status": "Committed"}
	case "/node/ready/app":
		return http.StatusNoContent
	case "/gov/service/members":
		return object{"value": list}
	case proposalsPath:
		if n.proposal != nil {
			list = append(list, n.proposalState())
		}
		return object{"value": list}
	case proposalsPath + "/" + proposalID:
		return n.proposalState()
	case proposalsPath + "/" + proposalID + "/actions":
		return n.proposal
	case proposalsPath + "/" + proposalID + "/signature":
		if n.signature != nil {
			return n.signature
		}
	}
	if strings.HasPrefix(r.URL.Path, "/gov/recovery/encrypted-shares/") {
		return n.dealt
	}
	return nil
}

func (n *fakeNode) proposalState() client.Proposal {
	if n.status == statusRecovering {
		return client.Proposal{ID: proposalID, State: stateOpen}
	}
	return client.Proposal{ID: proposalID, State: "Accepted"}
}

func (n *fakeNode) post(r *http.Request) any {
	n.signed++
	request := fixture.Must(cose.ParseGov(fixture.Must(io.ReadAll(r.Body))(n.t)))(n.t)
	switch request.Type {
	case cose.TypeProposal:
		n.proposal = request.Payload
	case cose.TypeBallot:
		n.status = statusWaiting
	case cose.TypeRecoveryShare:
		var payload struct{ Share []byte }
		fixture.Decode(n.t, request.Payload, &payload)
		n.status, n.shares = statusOpen, append(n.shares, payload.Share)
		return client.Submission{Threshold: 1, Submitted: 1}
	}
	return n.proposalState()
}
