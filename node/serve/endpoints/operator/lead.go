// lead.go lets a node's operator hand over its lead, and keep it or another node from leading. That
// needs no vote, because the operator could also stop the node, or cut it off from the other.

package operator

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"sync"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
)

const (
	// handOverTimeout is two election timeouts, by default. Consensus gives a transfer up after
	// the first.
	handOverTimeout = 10 * time.Second
	// saveTimeout is how long a response waits for the disk. A stuck disk is a reason for standby.
	saveTimeout = 2 * time.Second
)

func (h *handlers) leadEndpoints() []frontend.Endpoint {
	own := func(verb, path string, handler func(*frontend.Context) error) frontend.Endpoint {
		return frontend.Endpoint{
			Verb: verb, Path: path, Mode: frontend.NoTx, Forwarding: frontend.ForwardNever,
			Auth: []frontend.Policy{operatorPolicy{h.Node}}, Handler: handler,
			Authorize: h.checkServing, OutlastsView: true,
		}
	}
	return []frontend.Endpoint{
		own(http.MethodPost, "/primary:handover", h.handOver),
		own(http.MethodPut, "/standby", h.standbyHandler(true)),
		own(http.MethodDelete, "/standby", h.standbyHandler(false)),
		own(http.MethodPut, "/opposed/{id}", h.opposeHandler(true)),
		own(http.MethodDelete, "/opposed/{id}", h.opposeHandler(false)),
	}
}

// operatorPolicy admits the operator of this node by its TLS certificate. As in a warrant, the
// certificate only names a key, and its dates do not count.
type operatorPolicy struct{ node Node }

func (operatorPolicy) Name() string { return "operator_cert" }

func (p operatorPolicy) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	switch id := p.node.OperatorID(); {
	case id == "":
		return nil, frontend.Deny("This node has no operator: set operator.certificate_file and operator.private_key_file, and restart it")
	case c.Session.PeerID() != id:
		return nil, frontend.Deny("Only this node's operator may do that: show the certificate in its operator.certificate_file")
	default:
		return &frontend.Identity{Policy: p.Name(), ID: id}, nil
	}
}

func (operatorPolicy) Challenge() string { return "" }

func (operatorPolicy) Security() *frontend.SecurityScheme { return nil }

// checkServing refuses during a recovery too, where the lead should stay with the node that has the
// secrets.
func (h *handlers) checkServing(c *frontend.Context) error {
	if c.Ledger() == nil || h.Node.State() != PartOfNetwork {
		return frontend.Errorf(http.StatusServiceUnavailable, frontend.CodeFrontendNotOpen,
			"This node is joining or recovering a service: try again afterwards.")
	}
	return nil
}

var handOverSchema = object(schemaMembers{
	"handed_over": flag, "node_id": hash, "primary_id?": hash,
})

// handOver succeeds on a backup too, so a request may be repeated.
func (h *handlers) handOver(c *frontend.Context) error {
	ctx, cancel := context.WithTimeout(c.Ctx, handOverTimeout)
	defer cancel()
	err := h.Node.HandOver(ctx)
	if err != nil && !errors.Is(err, refusal.ErrNotPrimary) {
		return frontend.Errorf(http.StatusServiceUnavailable, frontend.CodeBackupNotFound,
			"No other node has taken the lead (%v): `concordat status` says which nodes keep up.", err)
	}
	primary, _ := h.Node.PrimaryID()
	return c.JSON(struct {
		HandedOver bool   `json:"handed_over"`
		NodeID     string `json:"node_id"`
		Primary    string `json:"primary_id,omitempty"`
	}{err == nil, h.Node.ID(), primary})
}

// leadWriter saves the operator's requests in their order.
type leadWriter struct {
	mu         sync.Mutex
	lastIsDone chan struct{} // nil before the first request
}

// set takes effect at once. Its result comes when the disk has responded.
func (w *leadWriter) set(apply func(), save func() error) <-chan error {
	w.mu.Lock()
	defer w.mu.Unlock()
	apply()
	earlier, done, saved := w.lastIsDone, make(chan struct{}), make(chan error, 1)
	w.lastIsDone = done
	go func() {
		defer close(done)
		if earlier != nil {
			<-earlier
		}
		saved <- save()
	}()
	return saved
}

// standbyResult is the response of /node/standby.
type standbyResult struct {
	NodeID string `json:"node_id"`
	// NotSaved says why a restart may undo the request.
	NotSaved string `json:"not_saved,omitempty"`
	Standby  bool   `json:"standby"`
}

var standbySchema = object(schemaMembers{"node_id": hash, "not_saved?": text, "standby": flag})

func (h *handlers) standbyHandler(standby bool) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		saved := h.lead.set(func() { h.Node.SetStandby(standby) },
			func() error { return h.Node.SaveStandby(standby) })
		return c.JSON(standbyResult{h.Node.ID(), awaitSave(saved), standby})
	}
}

// awaitSave returns why a restart may undo a request, "" if it will not.
func awaitSave(saved <-chan error) string {
	select {
	case err := <-saved:
		if err != nil {
			return err.Error()
		}
		return ""
	case <-time.After(saveTimeout):
		return "the disk of ledger.state_directory does not respond"
	}
}

var opposedSchema = object(schemaMembers{
	"id": hash, "node_id": hash, "not_saved?": text, "opposed": flag,
})

func (h *handlers) opposeHandler(opposed bool) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		digest, err := hex.DecodeString(c.Param("id"))
		if err != nil || len(digest) != sha256.Size {
			return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidResourceName,
				"Name an operator or a node by its id, which has 64 hexadecimal digits.")
		}
		id := hex.EncodeToString(digest)
		saved := h.lead.set(func() { h.Node.SetOpposed(id, opposed) }, h.Node.SaveOpposed)
		return c.JSON(struct {
			ID       string `json:"id"`
			NodeID   string `json:"node_id"`
			NotSaved string `json:"not_saved,omitempty"`
			Opposed  bool   `json:"opposed"`
		}{id, h.Node.ID(), awaitSave(saved), opposed})
	}
}
