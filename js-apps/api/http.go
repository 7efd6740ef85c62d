package api

import (
	"slices"
	"strings"

	"concordat/js-apps/runtime"
	"concordat/ledger/base/escape"
)

// Names of the request and the response.
var (
	nameHeaders    = runtime.NewName("headers")
	nameQuery      = runtime.NewName("query")
	nameRawQuery   = runtime.NewName("rawQuery")
	namePath       = runtime.NewName("path")
	nameMethod     = runtime.NewName("method")
	nameHostname   = runtime.NewName("hostname")
	nameRoute      = runtime.NewName("route")
	nameURL        = runtime.NewName("url")
	nameParams     = runtime.NewName("params")
	nameBody       = runtime.NewName("body")
	nameCaller     = runtime.NewName("caller")
	namePolicy     = runtime.NewName("policy")
	nameID         = runtime.NewName("id")
	nameData       = runtime.NewName("data")
	nameCOSE       = runtime.NewName("cose")
	nameContent    = runtime.NewName("content")
	nameJWT        = runtime.NewName("jwt")
	nameKeyIssuer  = runtime.NewName("keyIssuer")
	nameHeader     = runtime.NewName("header")
	namePayload    = runtime.NewName("payload")
	nameStatusCode = runtime.NewName("statusCode")
	nameStack      = runtime.NewName("stack")
	bodyFunctions  = []hostFunction{
		newHostFunction("text", 0, requireNoArgs(markImpure(bodyText))),
		newHostFunction("json", 0, requireNoArgs(markImpure(bodyJSON))),
		newHostFunction("arrayBuffer", 0, requireNoArgs(markImpure(bodyBuffer))),
	}
)

// requireNoArgs refuses any argument, with CCF's text.
func requireNoArgs(f runtime.HostFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
		if len(args) != 0 {
			return i.Throw(runtime.TypeError,
				"Passed "+itoa(len(args))+" arguments, but expected none")
		}
		return f(i, this, args)
	}
}

// requestBody returns the body of the present request, even for the object of an earlier one.
func requestBody(i *runtime.Isolate) []byte {
	if r := owningInterpreter(i).call.req; r != nil {
		return r.Body
	}
	return nil
}

func bodyText(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	return i.StringFromBytes(requestBody(i))
}

func bodyJSON(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	return parseJSON(i, requestBody(i), "<body>")
}

func bodyBuffer(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	return i.NewBuffer(requestBody(i))
}

// Headers that most clients send: runtime.Isolate.SetText costs less for registered names.
var _ = []runtime.Name{
	runtime.NewName("accept"), runtime.NewName("accept-encoding"),
	runtime.NewName("accept-language"), runtime.NewName("authorization"),
	runtime.NewName("content-length"), runtime.NewName("content-type"), runtime.NewName("host"),
	runtime.NewName("user-agent"),
}

// Names of the properties of a request and of a caller with a certificate, in CCF's order.
var (
	requestNames = []runtime.Name{
		nameHeaders, nameQuery, namePath, nameMethod, nameHostname, nameRoute, nameURL, nameParams,
		nameBody, nameCaller,
	}
	callerNames = []runtime.Name{namePolicy, nameID, nameData, nameCert}
)

// retainTemplates makes the templates from which the objects of each request are copied.
func retainTemplates(i *runtime.Isolate) bool {
	return i.Retain(requestTemplateIndex, newRequestTemplate(i)) &&
		i.Retain(accountAccessorIndex, i.NewFunction(accountAccessor, nameAccount, 0)) &&
		i.Retain(callerTemplateIndex, withAccount(i, newTemplate(i, callerNames), "")) &&
		i.Retain(orgCallerTemplateIndex, newTemplate(i, orgCallerNames)) &&
		i.Retain(bodyTemplateIndex, newFunctionObject(i, bodyFunctions)) &&
		i.Retain(rpcTemplateIndex, newFunctionObject(i, rpcFunctions))
}

// newRequestTemplate makes the template of requests. It has searchParams, one object for all
// requests, which so costs them nothing. It is not enumerable: code that copies or prints a request
// sees the same as in CCF.
func newRequestTemplate(i *runtime.Isolate) runtime.Value {
	obj := newTemplate(i, requestNames)
	if obj.IsException() {
		return obj
	}
	return completeOrFree(i, obj,
		i.Define(obj, nameSearchParams, newFunctionObject(i, searchFunctions),
			runtime.Configurable|runtime.Writable))
}

func newTemplate(i *runtime.Isolate, names []runtime.Name) runtime.Value {
	obj := i.NewObject()
	for _, n := range names {
		if !i.Set(obj, n, runtime.Null) {
			return runtime.Exception
		}
	}
	return obj
}

// requestObject builds the handler's argument. It can only fail for lack of memory.
func requestObject(i *runtime.Isolate, r *Request) runtime.Value {
	hostname := runtime.Null
	if r.Hostname != nil {
		hostname = i.String(*r.Hostname)
	}
	obj := i.Copy(i.Retained(requestTemplateIndex), textObject(i, r.Headers), i.String(r.Query),
		i.String(r.Path), i.String(r.Method), hostname, i.String(r.Route), i.String(r.URL),
		textObject(i, r.Params), i.Copy(i.Retained(bodyTemplateIndex)), callerObject(i, r.Caller))
	// not enumerable: code that copies or prints a request sees the same as in CCF
	if !obj.IsException() && r.RawQuery != "" && r.RawQuery != r.Query &&
		!i.Define(obj, nameRawQuery, i.String(r.RawQuery), runtime.Configurable|runtime.Writable) {
		i.Free(obj)
		return runtime.Exception
	}
	return obj
}

// textObject makes an object with a text for each name.
func textObject[T Header | Param](i *runtime.Isolate, all []T) runtime.Value {
	obj := i.NewObject()
	ok := !obj.IsException()
	for _, one := range all {
		h := Header(one)
		ok = ok && i.SetText(obj, h.Name, i.String(h.Value))
	}
	return completeOrFree(i, obj, ok)
}

// completeOrFree returns an object that has all its properties, and frees others: a script must not
// take what found no memory for something that the client did not send.
func completeOrFree(i *runtime.Isolate, obj runtime.Value, ok bool) runtime.Value {
	if !ok {
		i.Free(obj)
		return runtime.Exception
	}
	return obj
}

// callerObject returns an object in the shape of the policy that admitted the caller.
func callerObject(i *runtime.Isolate, c *Caller) runtime.Value {
	if c == nil {
		return runtime.Null
	}
	if c.Account == "" {
		return ccfCallerObject(i, c)
	}
	if c.AllOf == nil && c.Organisation != "" {
		return orgCallerObject(i, c)
	}
	if c.AllOf == nil && c.COSEContent == nil && c.JWT == nil && c.ID != "" && c.Cert != "" {
		return i.Copy(i.Retained(callerTemplateIndex), i.String(c.Policy), i.String(c.ID),
			jsonValue(i, c.Data), i.String(c.Cert), i.String(c.Account))
	}
	return withAccount(i, ccfCallerObject(i, c), c.Account)
}

var (
	nameOrganisation = runtime.NewName("organisation")
	nameSubject      = runtime.NewName("subject")
	orgCallerNames   = []runtime.Name{
		namePolicy, nameID, nameCert, nameOrganisation, nameSubject, nameAccount,
	}
)

// orgCallerObject returns the caller of org_cert. CCF has none, so its account is a plain property.
func orgCallerObject(i *runtime.Isolate, c *Caller) runtime.Value {
	return i.Copy(i.Retained(orgCallerTemplateIndex), i.String(c.Policy), i.String(c.ID),
		i.String(c.Cert), i.String(c.Organisation), i.String(c.Subject), i.String(c.Account))
}

// ccfCallerObject returns a caller with the properties that it has in CCF.
func ccfCallerObject(i *runtime.Isolate, c *Caller) runtime.Value {
	obj := i.NewObject()
	if obj.IsException() {
		return obj
	}
	ok := true
	if c.AllOf != nil {
		policies := i.NewArray()
		for k, p := range c.AllOf {
			ok = ok && i.Append(policies, k, i.String(p.Policy)) &&
				i.SetText(obj, p.Policy, callerObject(i, p))
		}
		if c.Organisation != "" {
			ok = ok && i.Set(obj, nameOrganisation, i.String(c.Organisation)) &&
				i.Set(obj, nameSubject, i.String(c.Subject))
		}
		return completeOrFree(i, obj, i.Set(obj, namePolicy, policies) && ok)
	}
	if c.COSEContent != nil {
		cose := i.NewObject()
		ok = i.Set(cose, nameContent, i.NewBuffer(c.COSEContent))
		ok = i.Set(obj, nameCOSE, cose) && ok
	}
	ok = ok && i.Set(obj, namePolicy, i.String(c.Policy))
	if c.JWT != nil {
		return completeOrFree(i, obj, ok && i.Set(obj, nameJWT, jwtObject(i, c.JWT)))
	}
	if c.ID != "" {
		ok = ok && i.Set(obj, nameID, i.String(c.ID)) && i.Set(obj, nameData, jsonValue(i, c.Data))
	}
	if c.Cert != "" {
		ok = ok && i.Set(obj, nameCert, i.String(c.Cert))
	}
	return completeOrFree(i, obj, ok)
}

func jwtObject(i *runtime.Isolate, t *JWT) runtime.Value {
	obj := i.NewObject()
	return completeOrFree(i, obj, i.Set(obj, nameKeyIssuer, i.String(t.KeyIssuer)) &&
		i.Set(obj, nameHeader, jsonValue(i, t.Header)) &&
		i.Set(obj, namePayload, jsonValue(i, t.Payload)))
}

// jsonValue parses JSON from the host; empty text gives null.
func jsonValue(i *runtime.Isolate, text []byte) runtime.Value {
	if len(text) == 0 {
		return runtime.Null
	}
	return i.ParseJSON(text, "<caller>")
}

// invalidReturnMessage returns the text for a result that is not a response. what is its end.
func invalidReturnMessage(what string) string {
	return "Invalid endpoint function return value (" + what + ")"
}

// Content types by the kind of body.
const (
	typeBytes = "application/octet-stream"
	typeText  = "text/plain"
	typeJSON  = "application/json"
)

// responseBuilder builds a Response from a handler's result. CCF reads body, headers and status in
// this order, and the first wrong one decides the message.
type responseBuilder struct {
	it        *interpreter
	out       *Response
	heapLimit uint64 // of the script
}

// buildResponse turns a handler's result into out.
func (it *interpreter) buildResponse(result runtime.Value, o Options, out *Response) {
	a := responseBuilder{it, out, o.HeapBytes}
	if !result.IsObject() {
		a.failInvalidReturn("not an object")
		return
	}
	if a.setBody(result) && a.setHeaders(result) {
		a.setStatus(result)
	}
}

func (a *responseBuilder) failInvalidReturn(what string) bool {
	a.out.Error = &Failure{HTTPMessage: invalidReturnMessage(what) + "."}
	return false
}

// failBodyConversion sets the only failure that has details of the exception.
func (a *responseBuilder) failBodyConversion(what string) bool {
	a.out.Error = &Failure{
		HTTPMessage: invalidReturnMessage("error during " + what + " conversion of body"),
	}
	a.out.Error.Details, a.out.Error.Constructor = a.it.takeException()
	return false
}

func (a *responseBuilder) setBody(result runtime.Value) bool {
	i := a.it.iso
	v := i.Get(result, nameBody)
	defer i.Free(v)
	if v.IsException() {
		i.DropException()
		i.Throw(runtime.TypeError, wantCryptoBuffer) // CCF goes on with the failed value
		return a.failBodyConversion("JSON")
	}
	if v.IsUndefined() {
		return true
	}
	contentType := typeJSON
	if b, ok := i.Bytes(v); ok {
		if !i.ChargeHost(int64(len(b))) {
			return false
		}
		a.out.Body, contentType = append([]byte{}, b...), typeBytes
	} else if v.IsString() {
		text, ok := toText(i, v)
		if !ok {
			return a.failBodyConversion("string")
		}
		if !i.ChargeHost(2 * int64(len(text))) { // the text and the body
			return false
		}
		a.out.Body, contentType = []byte(text), typeText
	} else {
		text := jsonEncoder{
			i: i, bytes: make([]byte, 0, initialBodyCapacity), heapLimit: a.heapLimit,
		}
		if !text.appendValue(v) {
			return a.failBodyConversion("JSON")
		}
		a.out.Body = text.bytes
	}
	a.out.HasBody = true
	a.out.Headers = []Header{{"content-type", contentType}}
	return true
}

// initialBodyCapacity is the first capacity for JSON bodies; longer ones grow once.
const initialBodyCapacity = 64

// serverHeaders are set by the server, which ignores a handler's values for them.
var serverHeaders = map[string]bool{
	"content-length": true, "transfer-encoding": true, "x-ms-ccf-transaction-id": true,
}

// maxHeaders bounds the headers of a response. Clients accept fewer, and the time to find a header
// grows with their number.
const maxHeaders = 1000

func (a *responseBuilder) setHeaders(result runtime.Value) bool {
	i := a.it.iso
	v := i.Get(result, nameHeaders)
	defer i.Free(v)
	if v.IsException() {
		i.DropException()
		return a.failInvalidReturn("header value type")
	}
	if !v.IsObject() {
		return true
	}
	valid := true
	ok := i.ForEachProperty(v, func(name string, value runtime.Value) bool {
		valid = a.addHeader(name, value)
		i.Free(value)
		return valid
	})
	if !ok {
		i.DropException()
		return a.failInvalidReturn("header value type")
	}
	if valid {
		a.out.Headers = sortHeaders(a.out.Headers)
	}
	return valid
}

func (a *responseBuilder) addHeader(name string, v runtime.Value) bool {
	i := a.it.iso
	if v.IsException() {
		i.DropException()
		return a.failInvalidReturn("header value type")
	}
	text, ok := toText(i, v)
	if !ok {
		i.DropException()
		return a.failInvalidReturn("header value type")
	}
	if !isHeaderName(name) {
		return a.failInvalidReturn("header name")
	}
	if strings.ContainsAny(text, "\r\n\x00") {
		return a.failInvalidReturn("header value")
	}
	if len(a.out.Headers) == maxHeaders {
		return a.failInvalidReturn("more than " + itoa(maxHeaders) + " headers")
	}
	if !i.ChargeHost(int64(len(name) + len(text))) {
		return false
	}
	if !serverHeaders[strings.ToLower(name)] {
		a.out.Headers = append(a.out.Headers, Header{name, text})
	}
	return true
}

// isHeaderName reports whether the text is a token of RFC 9110.
func isHeaderName(name string) bool {
	for _, c := range []byte(name) {
		letter := c|0x20 >= 'a' && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && strings.IndexByte("!#$%&'*+-.^_`|~", c) < 0 {
			return false
		}
	}
	return name != ""
}

// sortHeaders converts names to lower case and sorts. If a name occurs in several spellings, the
// last in byte order wins, so the lower-case one does. This includes the default content type,
// which only a lower-case name replaces.
func sortHeaders(hs []Header) []Header {
	slices.SortStableFunc(hs, func(x, y Header) int { return strings.Compare(x.Name, y.Name) })
	for k := range hs {
		hs[k].Name = strings.ToLower(hs[k].Name)
	}
	slices.SortStableFunc(hs, func(x, y Header) int { return strings.Compare(x.Name, y.Name) })
	out := hs[:0]
	for k, h := range hs {
		if k+1 == len(hs) || hs[k+1].Name != h.Name {
			out = append(out, h)
		}
	}
	return out
}

// Status codes that a handler may choose. CCF accepts those that its HTTP library knows, and ends
// the process for others. After a status below 200, clients wait for another response and would
// take the next one for it, so it is refused here.
const (
	minStatus     = 200
	maxStatus     = 599
	defaultStatus = 200
)

// setStatus accepts only numbers that the engine holds as integers, as CCF does.
func (a *responseBuilder) setStatus(result runtime.Value) {
	i := a.it.iso
	v := i.Get(result, nameStatusCode)
	defer i.Free(v)
	if v.IsException() {
		i.DropException()
		a.failInvalidReturn("status code type")
		return
	}
	a.out.Status = defaultStatus
	if v.IsUndefined() || v.IsNull() {
		return
	}
	n, ok := v.EngineInt()
	if !ok || n < minStatus || n > maxStatus {
		a.failInvalidReturn("status code type")
		return
	}
	a.out.Status = int(n)
}

// describeException returns the parts of an exception. A value that cannot be printed has an empty
// text.
func (it *interpreter) describeException(e runtime.Value) *Details {
	i := it.iso
	i.ExtendLimits(describeTimeout)
	defer i.Free(e)
	d := &Details{}
	if !i.IsError(e) {
		d.Reason = escape.Truncate(it.formatThrownValue(e), maxExceptionTextBytes)
		return d
	}
	text, ok := toText(i, e)
	if !ok {
		i.DropException()
		text = ""
	}
	d.Reason = escape.Truncate(text, maxExceptionTextBytes)
	stack := i.Get(e, nameStack)
	defer i.Free(stack)
	if stack.IsException() {
		i.DropException()
		return d
	}
	if stack.IsUndefined() {
		return d
	}
	trace, ok := toText(i, stack)
	if !ok {
		i.DropException()
	}
	trace = escape.Truncate(trace, maxExceptionTextBytes)
	d.Trace = &trace
	return d
}

// maxExceptionTextBytes bounds each text about an exception, in bytes. They are logged and sent,
// and those of ballots are stored with the proposal. So a member's exception cannot make a proposal
// too large to be decided.
const maxExceptionTextBytes = 16 << 10

// formatThrownValue returns the text of a thrown value that is not an error: JSON for objects.
func (it *interpreter) formatThrownValue(v runtime.Value) string {
	i := it.iso
	if v.IsObject() {
		s := i.Stringify(v)
		defer i.Free(s)
		v = s
	}
	if v.IsException() {
		i.DropException()
		return ""
	}
	text, ok := toText(i, v)
	if !ok {
		i.DropException()
		return ""
	}
	return text
}
