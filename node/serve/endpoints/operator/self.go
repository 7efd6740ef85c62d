package operator

import (
	"encoding/base64"
	"encoding/hex"
	"net/http"
	samples "runtime/metrics"
	"slices"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/host/metrics"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/capacity"
)

func (h *handlers) selfEndpoints() []frontend.Endpoint {
	never, noTx := frontend.ForwardNever, frontend.NoTx
	return []frontend.Endpoint{
		getEndpoint("/state", never, frontend.ReadOnly, h.getState),
		getEndpoint("/self_signed_certificate", never, noTx, h.getSelfSigned),
		getEndpoint("/version", never, noTx, h.getVersion),
		getEndpoint("/memory", never, noTx, h.getMemory),
		getEndpoint("/metrics", never, noTx, h.getMetrics),
		getEndpoint("/metrics/history", never, noTx, h.History), // beyond CCF
		getEndpoint("/js_metrics", frontend.ForwardSometimes, frontend.ReadOnly, h.getJSMetrics),
		getEndpoint("/jwt_keys/refresh/metrics", never, noTx, h.getRefreshMetrics),
		getEndpoint("/index/strategies", never, noTx, h.getStrategies),
		getEndpoint("/ready/app", never, noTx, h.readinessHandler("app")),
		getEndpoint("/ready/gov", never, noTx, h.readinessHandler("gov")),
		getEndpoint("/quotes/self", never, frontend.ReadOnly, h.getQuote),
		getEndpoint("/attestations/self", never, frontend.ReadOnly, h.getQuote),
		getEndpoint("/quotes", frontend.ForwardSometimes, frontend.ReadOnly,
			h.quotesHandler("quotes")),
		getEndpoint("/attestations", frontend.ForwardSometimes, frontend.ReadOnly,
			h.quotesHandler("attestations")),
	}
}

func (h *handlers) getState(c *frontend.Context) error {
	touchServiceRow(c)
	state := h.Node.State()
	out := struct {
		Recovered  *ledger.Seqno  `json:"last_recovered_seqno,omitempty"`
		LastSigned ledger.Seqno   `json:"last_signed_seqno"`
		Lineage    *lineage.Known `json:"lineage,omitempty"` // beyond CCF
		ID         string         `json:"node_id"`
		Target     *ledger.Seqno  `json:"recovery_target_seqno,omitempty"`
		Startup    ledger.Seqno   `json:"startup_seqno"`
		State      State          `json:"state"`
		Stop       bool           `json:"stop_notice"`
	}{
		nil, h.Node.LastSigned(), nil, h.Node.ID(), nil,
		h.Node.StartupSeqno(), state, h.Node.StopNotice(),
	}
	if _, asked := c.Query.Lookup("lineage"); asked {
		out.Lineage = h.Node.Lineage()
	}
	if state == ReadingPublicLedger || state == ReadingPrivateLedger {
		done, target := h.Node.RecoveryProgress()
		out.Recovered, out.Target = &done, &target
	}
	return c.JSON(out)
}

// touchServiceRow reads the service's row, so that the response names the transaction of its state,
// as CCF's does for these endpoints.
func touchServiceRow(c *frontend.Context) {
	if tx := c.Tx(); tx != nil {
		tx.Map(tables.ServiceInfoTable).Has(tables.Z8)
	}
}

func (h *handlers) getSelfSigned(c *frontend.Context) error {
	return c.JSON(map[string]string{"self_signed_certificate": h.Node.SelfSignedCertPEM()})
}

func (h *handlers) getVersion(c *frontend.Context) error {
	return c.JSON(map[string]any{
		"ccf_version": h.Version, "quickjs_version": h.JSVersion, "unsafe": false,
	})
}

// peakHeap is the largest heap that any request saw. Go does not record it.
var peakHeap atomic.Uint64

func (h *handlers) getMemory(c *frontend.Context) error {
	heap := []samples.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	samples.Read(heap) // runtime.ReadMemStats would stop the world
	now := heap[0].Value.Uint64()
	for peak := peakHeap.Load(); now > peak && !peakHeap.CompareAndSwap(peak, now); {
		peak = peakHeap.Load()
	}
	return c.JSON(map[string]uint64{
		"current_allocated_heap_size": now,
		"max_total_heap_size":         ^uint64(0),
		"peak_allocated_heap_size":    peakHeap.Load(),
	})
}

func (h *handlers) getMetrics(c *frontend.Context) error {
	if accept, ok := c.Req.Lookup("accept"); ok {
		if format := metrics.NegotiateFormat(accept); format != "" {
			return h.Series(c, format) // beyond CCF
		}
	}
	m := map[string]any{"sessions": h.Node.Sessions()}
	if d := h.Node.Disks(); d.Size != 0 || d.State != capacity.Ample {
		m["disks"] = d // beyond CCF
	}
	if peers := h.Node.PeerMetrics(); peers != nil {
		m["peers"] = peers // beyond CCF
	}
	if warnings := h.Node.CertificateWarnings(); len(warnings) > 0 {
		m["certificate_warnings"] = warnings // beyond CCF
	}
	return c.JSON(m)
}

func (h *handlers) getJSMetrics(c *frontend.Context) error {
	m, err := h.Node.JSMetrics(c)
	if err != nil {
		return err
	}
	return c.JSON(m)
}

func (h *handlers) getRefreshMetrics(c *frontend.Context) error {
	var m jwks.Metrics
	if h.JWTKeys != nil {
		m = h.JWTKeys.Metrics()
	}
	return c.JSON(m)
}

// indexStrategy is an index of one map, in CCF's shape.
type indexStrategy struct {
	Watermark string `json:"indexed_watermark"`
	Name      string `json:"name"`
	Map       string `json:"target_map"`
}

func (h *handlers) getStrategies(c *frontend.Context) error {
	list := []indexStrategy{}
	l := c.Ledger()
	if h.Index == nil || l == nil {
		return c.JSON(list)
	}
	views := l.ViewHistory()
	for _, w := range h.Index.Watermarks() {
		id := ledger.TxID{Seqno: w.Through}
		for id.Seqno > 0 && int(id.View) < len(views) && views[id.View] <= id.Seqno {
			id.View++
		}
		list = append(list, indexStrategy{id.String(), w.Name, w.Map})
	}
	return c.JSON(list)
}

// readyStates are those in which a frontend can be open. During a recovery a service can be
// governed before it serves applications.
var readyStates = map[string][]State{
	"app": {PartOfNetwork},
	"gov": {PartOfNetwork, PartOfPublicNetwork, ReadingPrivateLedger},
}

func (h *handlers) readinessHandler(actor string) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		if !h.Node.StopNotice() && slices.Contains(readyStates[actor], h.Node.State()) &&
			h.Node.Ready(actor) {
			return c.Raw(http.StatusNoContent, "", nil)
		}
		return c.Raw(http.StatusServiceUnavailable, "", nil)
	}
}

// quoteView is a node's evidence as clients see it.
type quoteView struct {
	Endorsements string `json:"endorsements"`
	Format       string `json:"format"`
	Measurement  string `json:"measurement,omitempty"`
	NodeID       string `json:"node_id"`
	Raw          string `json:"raw"`
	UVM          string `json:"uvm_endorsements,omitempty"`
}

func viewQuote(id string, row *tables.NodeInfo) (quoteView, error) {
	b64, q := base64.StdEncoding.EncodeToString, &row.QuoteInfo
	out := quoteView{
		Endorsements: b64(q.Endorsements), Format: string(q.Format), NodeID: id, Raw: b64(q.Quote),
		UVM: b64(q.UVMEndorsements),
	}
	var err error
	if out.Measurement, err = hexMeasurement(row); err != nil {
		return out, frontend.Errorf(http.StatusInternalServerError, frontend.CodeInvalidQuote,
			"Failed to read the measurement of node %s", id)
	}
	return out, nil
}

// hexMeasurement returns the measurement in hex on all platforms. A virtual quote has text, which
// is shown as the hex of its bytes. A real measurement was read when the evidence was verified.
func hexMeasurement(row *tables.NodeInfo) (string, error) {
	if row.QuoteInfo.Format != tables.QuoteVirtual {
		return row.CodeDigest, nil
	}
	var v tables.VirtualQuote
	err := jsondoc.Unmarshal(row.QuoteInfo.Quote, &v)
	return hex.EncodeToString([]byte(v.Measurement)), err
}

func (h *handlers) getQuote(c *frontend.Context) error {
	row, ok, err := readNodeRow(c, h.Node.ID())
	if err != nil || !ok {
		return orNotFound(err, "Could not find node quote.")
	}
	q, err := viewQuote(h.Node.ID(), &row)
	if err != nil {
		return err
	}
	return c.JSON(q)
}

// quotesHandler lists the evidence of the nodes that members trust. `retired=true`, which is beyond
// CCF, adds the nodes that this service removed, since they know its secrets as well. The operator
// who begins a recovery can write anything into the tables, and leave out his own node. So unless
// code like this node's vouches for the beginning, the list ends with a node without evidence.
func (h *handlers) quotesHandler(name string) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		retired, _ := c.Query.Lookup("retired")
		list := []quoteView{}
		var failed error
		err := eachNode(c, func(id string, row *tables.NodeInfo) {
			if row.Status != tables.NodeTrusted &&
				!(retired == "true" && isRetiredFromThisService(c.Tx(), id, row)) {
				return
			}
			q, err := viewQuote(id, row)
			if err != nil {
				failed = err
				return
			}
			list = append(list, q)
		})
		if err != nil {
			return err
		}
		if failed != nil {
			return failed
		}
		if retired == "true" && !h.Node.RecoveryCodeTrusted() {
			list = append(list, quoteView{NodeID: "unknown"})
		}
		return c.JSON(map[string]any{name: list})
	}
}

// isRetiredFromThisService reports whether a retired node belonged to the present service. Nodes of
// earlier services have other service certificates, and none of the present secrets.
func isRetiredFromThisService(tx *kv.Tx, id string, row *tables.NodeInfo) bool {
	if row.Status != tables.NodeRetired {
		return false
	}
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return false
	}
	issuer, err := keys.ParseCertPEM([]byte(service.Cert))
	if err != nil {
		return false
	}
	text, _ := tables.EndorsedCerts.PEM(tx, id)
	cert, err := keys.ParseCertPEM([]byte(text))
	return err == nil && cert.CheckSignatureFrom(issuer) == nil
}
