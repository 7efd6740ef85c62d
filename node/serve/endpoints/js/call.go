package js

import (
	"errors"
	"slices"
	"strings"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// codeJSException is the detail code of an exception shown to the caller.
const codeJSException = "JSException"

// minScriptBytes is charged before an interpreter is made. It covers a small one.
const minScriptBytes = 3 << 20

func (a *App) handleRequest(c *frontend.Context) error {
	return a.callHandler(c, &api.Host{Tx: c.Tx(), Access: requestAccess(c)})
}

func requestAccess(c *frontend.Context) api.Access { return modeAccess(c.Endpoint.Mode) }

func modeAccess(m frontend.Mode) api.Access {
	if m == frontend.ReadWrite {
		return api.AppRW
	}
	return api.AppRO
}

// ProvideServices gives a script the services that every endpoint has.
func (a *App) ProvideServices(h *api.Host) {
	h.Consensus, h.SNP = a.cfg.Consensus, a.cfg.SNP
	h.Clock, h.Restrict = a.cfg.Clock, a.cfg.Restrict
	h.WarnsOfIgnored, h.LogsErasable = a.cfg.Trace, a.cfg.Trace
	if a.cfg.Historical != nil {
		h.Historical = rangeView{a.cfg.Historical}
	}
	if a.self.NodeID != "" {
		h.Self = &a.self
	}
}

// provideForEndpoint also gives those that the endpoint declares. Outside a request c is nil.
func (a *App) provideForEndpoint(h *api.Host, m *endpointMetadata, c *frontend.Context) {
	a.ProvideServices(h)
	h.Index, h.Models, h.WebGlobals = a.newIndexView(m), a.newModelsView(m, c), m.hasWebGlobals()
}

// callHandler runs the handler and turns its result into the response.
func (a *App) callHandler(c *frontend.Context, h *api.Host) error {
	m := c.Endpoint.Data.(*endpointMetadata)
	o := a.Options(c)
	a.provideForEndpoint(h, m, c)
	h.Time, h.Log, h.OmitRequestLines = c, a.logScriptLine, a.cfg.OmitRequestLines
	h.Events, h.Erasure = c, c
	if !c.MayLog() {
		h.Log, h.OmitRequestLines = nil, true
	}
	if c.IsConfidential() {
		h.OnApplyWrites = c.SetApplyWrites
	}
	e := api.Endpoint{
		Module: m.Module, Function: m.Function, Method: c.Req.Method, Route: c.Endpoint.FullPath(),
		ReuseKey: m.reuseKey(),
		Await:    m.awaitsPromise(),
	}
	req := buildRequest(c, m)
	// A request that has its turn on a hot key does not yield, since all in that queue wait for it.
	respondedAt, readAt := c.Session.Answered, c.Began()
	if !a.scheduler.arrivesAlone(respondedAt, readAt) && !c.HasQueued() {
		a.scheduler.yieldToOldest(estimateWaitStart(respondedAt, readAt))
	}
	if h.Meter = c.ChargeScript; !h.Meter(minScriptBytes) {
		return nil // the request queues, and runs again
	}
	t := a.startTrace(c, e, req, h)
	r, err := a.cfg.Apps.Call(c.ScriptContext(), e, deployedModules{c.Tx(), a}, o, req, h)
	if errors.Is(err, runtime.ErrNoMemory) {
		return frontend.Unavailable(frontend.CodeInsufficientMemory,
			"This node has no memory for another script. Try again, or ask another node.")
	} else if err != nil {
		return err
	}
	if c.MayLog() {
		a.cfg.Scripts.Add(r.Duration, r.Error != nil)
	}
	t.recordResponse(r)
	a.applyRPCSettings(c, r)
	if r.Error != nil {
		exception := locateFailure(r.Error, m.Module, deployedModules{c.Tx(), a})
		exception.Response = a.failureError(r.Error, o)
		if e, ok := errors.AsType[*frontend.Error](historical.ExplainIndexError(h.HistoryErr)); ok {
			exception.Response = e // the client learns which transactions are missing
		}
		return exception
	}
	writeResponse(c, r)
	return nil
}

// applyRPCSettings passes on what the script set through ccf.rpc: the claims digest, and whether
// writes are applied.
func (a *App) applyRPCSettings(c *frontend.Context, r *api.Response) {
	if r.Claims != nil {
		c.SetClaims(*r.Claims)
	}
	if r.Error != nil && r.Error.DropWrites && !c.IsConfidential() {
		c.SetApplyWrites(false)
		return
	}
	if r.ApplyWrites != nil {
		c.SetApplyWrites(*r.ApplyWrites)
	}
}

// failureError returns the 500 of a script that threw, was stopped or returned an invalid response.
func (a *App) failureError(f *api.Failure, o api.Options) error {
	e := frontend.Errorf(500, frontend.CodeInternalError, "%s", f.HTTPMessage)
	if f.Details == nil {
		return e
	}
	if o.ReturnDetails {
		e.Details = []any{exceptionDetail{codeJSException, f.Details.Reason, f.Details.Trace}}
	}
	return e
}

type exceptionDetail struct {
	Code    string  `json:"code"`
	Message string  `json:"message"`
	Trace   *string `json:"trace,omitempty"`
}

func writeResponse(c *frontend.Context, r *api.Response) {
	c.Resp.Status = r.Status
	for _, h := range r.Headers {
		c.Resp.Set(h.Name, h.Value)
	}
	c.Resp.Body = r.Body
}

// buildRequest builds the object the handler gets (docs/spec/javascript.md, The request).
func buildRequest(c *frontend.Context, m *endpointMetadata) *api.Request {
	r := &api.Request{
		Method: c.Req.Method, Path: c.Path, Route: c.Endpoint.FullPath(), URL: c.Path,
		Query: m.handlerQuery(&c.Query), RawQuery: c.Query.Raw,
		Body: c.Req.Body, Caller: identityToCaller(c.Caller), PeerDER: peerDER(c),
	}
	r.SearchParams = make([]api.Param, len(c.Query.Params))
	for k, p := range c.Query.Params {
		r.SearchParams[k] = api.Param(p)
	}
	if r.Query != "" {
		r.URL += "?" + r.Query
	}
	if host, ok := c.Req.Lookup("host"); ok {
		r.Hostname = &host
	}
	r.Headers = sortedHeaders(c)
	for _, p := range c.Params {
		r.Params = append(r.Params, api.Param{Name: p.Name, Value: p.Value})
	}
	slices.SortFunc(r.Params, func(x, y api.Param) int { return strings.Compare(x.Name, y.Name) })
	return r
}

// sortedHeaders returns the headers ordered by name. A request without any shows one empty header,
// as recorded.
func sortedHeaders(c *frontend.Context) []api.Header {
	if len(c.Req.Fields) == 0 {
		return []api.Header{{}}
	}
	list := make([]api.Header, len(c.Req.Fields))
	for i, f := range c.Req.Fields {
		list[i] = api.Header{Name: f.Name, Value: f.Value}
	}
	slices.SortFunc(list, func(x, y api.Header) int { return strings.Compare(x.Name, y.Name) })
	return list
}

func identityToCaller(id *frontend.Identity) *api.Caller {
	if id == nil {
		return nil
	}
	p := &api.Caller{
		Policy: id.Policy, ID: id.ID, Account: id.Account, Data: canonicalJSON(id.Data),
		Cert: id.CertPEM,
	}
	if id.Org != nil {
		p.Organisation, p.Subject = id.Org.Organisation, id.Org.Subject
	}
	if id.Signed != nil {
		p.COSEContent = id.Signed.Content
	}
	if id.JWT != nil {
		p.JWT = &api.JWT{
			KeyIssuer: id.JWT.KeyIssuer, Header: id.JWT.Header, Payload: id.JWT.Payload,
		}
	}
	for _, name := range id.Names {
		p.AllOf = append(p.AllOf, identityToCaller(id.Each[name]))
	}
	return p
}

// canonicalJSON returns user and member data with sorted members, the form that native code uses
// for JSON.
func canonicalJSON(data []byte) []byte {
	if len(data) == 0 {
		return data
	}
	canonical, err := jsondoc.Canonical(data)
	if err != nil {
		return data // the script's own JSON.parse reports the error
	}
	return canonical
}

// peerDER returns the client's certificate, nil if there is none or its key is revoked.
func peerDER(c *frontend.Context) []byte {
	if c.CheckKey(c.Session.PeerPEM()) != nil {
		return nil
	}
	return c.Session.PeerDER
}
