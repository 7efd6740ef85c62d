package js

import (
	"slices"
	"strings"

	"concordat/js-apps/api"
	"concordat/ledger/base/jsondoc"
	"concordat/node/http/frontend"
)

// codeJSException is the detail code of an exception shown to the caller.
const codeJSException = "JSException"

// leastScriptBytes is charged before an interpreter is made. It covers a small one.
const leastScriptBytes = 3 << 20

func (a *App) handle(c *frontend.Context) error {
	return a.call(c, &api.Host{Tx: c.Tx(), Access: access(c)})
}

func access(c *frontend.Context) api.Access { return accessOf(c.Endpoint.Mode) }

func accessOf(m frontend.Mode) api.Access {
	if m == frontend.ReadWrite {
		return api.AppRW
	}
	return api.AppRO
}

// call runs the handler and turns its answer into the response.
func (a *App) call(c *frontend.Context, h *api.Host) error {
	m := c.Endpoint.Data.(*metadata)
	o := a.Options(c)
	h.Consensus, h.SNP, h.Log, h.Restrict = a.cfg.Consensus, a.cfg.SNP, a.log, a.cfg.Restrict
	if a.cfg.Historical != nil {
		h.Historical = rangeView{a.cfg.Historical, c}
	}
	h.Index, h.Models = a.indexOf(m), a.modelsOf(m, c)
	e := api.Endpoint{
		Module: m.Module, Function: m.Function, Method: c.Req.Method, Route: c.Endpoint.FullPath(),
		ReuseKey: m.reuseKey(),
		Await:    m.await(),
	}
	req := request(c, m)
	if answered, read := c.Session.Answered, c.Began(); !a.turns.alone(answered, read) {
		a.turns.wait(since(answered, read))
	}
	if h.Meter = c.ChargeScript; !h.Meter(leastScriptBytes) {
		return nil // the request queues, and runs again
	}
	t := a.trace(c, e, req, h)
	r, err := a.cfg.Apps.Call(c.Ctx, e, modules{c.Tx(), a}, o, req, h)
	if err != nil {
		return err
	}
	a.cfg.Scripts.Add(r.Duration, r.Error != nil)
	t.end(r)
	a.keepWrites(c, r)
	if r.Error != nil {
		return a.failed(r.Error, o)
	}
	answer(c, r)
	return nil
}

// keepWrites follows the script's choice through ccf.rpc.
func (a *App) keepWrites(c *frontend.Context, r *api.Response) {
	if r.Claims != nil {
		c.SetClaims(*r.Claims)
	}
	if r.Error != nil && r.Error.DropWrites {
		c.SetApplyWrites(false)
		return
	}
	if r.ApplyWrites != nil {
		c.SetApplyWrites(*r.ApplyWrites)
	}
}

// failed returns the 500 of a script that threw, was stopped or gave an invalid answer.
func (a *App) failed(f *api.Failure, o api.Options) error {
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

func answer(c *frontend.Context, r *api.Response) {
	c.Resp.Status = r.Status
	for _, h := range r.Headers {
		c.Resp.Set(h.Name, h.Value)
	}
	c.Resp.Body = r.Body
}

// request builds the object the handler gets (docs/spec/javascript.md, The request).
func request(c *frontend.Context, m *metadata) *api.Request {
	r := &api.Request{
		Method: c.Req.Method, Path: c.Path, Route: c.Endpoint.FullPath(), URL: c.Path,
		Query: m.query(&c.Query), RawQuery: c.Query.Raw,
		Body: c.Req.Body, Caller: caller(c.Caller),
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
	r.Headers = headers(c)
	for _, p := range c.Params {
		r.Params = append(r.Params, api.Param{Name: p.Name, Value: p.Value})
	}
	slices.SortFunc(r.Params, func(x, y api.Param) int { return strings.Compare(x.Name, y.Name) })
	return r
}

// headers returns the headers ordered by name. A request without any shows one empty header, as
// recorded.
func headers(c *frontend.Context) []api.Header {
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

func caller(id *frontend.Identity) *api.Caller {
	if id == nil {
		return nil
	}
	p := &api.Caller{Policy: id.Policy, ID: id.ID, Data: sorted(id.Data), Cert: id.CertPEM}
	if id.Signed != nil {
		p.COSEContent = id.Signed.Content
	}
	if id.JWT != nil {
		p.JWT = &api.JWT{
			KeyIssuer: id.JWT.KeyIssuer, Header: id.JWT.Header, Payload: id.JWT.Payload,
		}
	}
	for _, name := range id.Names {
		p.AllOf = append(p.AllOf, caller(id.Each[name]))
	}
	return p
}

// sorted returns user and member data with sorted members, the form that native code uses for JSON.
func sorted(data []byte) []byte {
	if len(data) == 0 {
		return data
	}
	canonical, err := jsondoc.Canonical(data)
	if err != nil {
		return data // the script's own JSON.parse reports the error
	}
	return canonical
}
