package membership

import (
	"encoding/base64"
	"fmt"
	"net"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/node/attest"
)

// Bounds of a request to join, in bytes unless said otherwise.
const (
	// MaxRequest bounds the whole body. Evidence with its collateral takes some ten kilobytes on
	// today's platforms.
	MaxRequest    = 256 << 10
	maxInterfaces = 64 // number
	maxAddress    = 512
	maxName       = 256
	maxQuote      = 96 << 10 // each part of the evidence, decoded
)

// Request is the body of POST /node/join, with its form checked.
type Request struct {
	Info     tables.NodeInfo // the parts of the row that the joining node provides
	Evidence attest.Evidence
	// Startup is the seqno from which the node starts, nil for null.
	Startup *ledger.Seqno
	// offer is a key to seal the response for, nil if the node has none.
	offer *keyOffer
	// warrant says whose node it is, nil if it does not say.
	warrant *Warrant
}

// FormError names what is missing or wrong in a request, in the words of CCF's JSON library, which
// clients see.
type FormError struct {
	At, Problem string
}

func (e *FormError) Error() string { return "At #/" + e.At + ": " + e.Problem }

// ParseRequest parses a request. The error is a *FormError, or jsondoc's for a text that is not
// JSON.
func ParseRequest(body []byte) (*Request, error) {
	if len(body) > MaxRequest {
		return nil, &FormError{Problem: fmt.Sprintf("a request to join has at most %d bytes, not %d", MaxRequest, len(body))}
	}
	if len(body) == 0 {
		body = []byte("{}") // as CCF's JSON adapter does
	}
	doc, err := jsondoc.Parse(body)
	if err != nil {
		return nil, err
	}
	r := &requestParser{}
	req := r.parseRequest(jsonField{value: doc})
	if r.err != nil {
		return nil, r.err
	}
	return req, nil
}

// requestParser parses a request. It retains the first error.
type requestParser struct{ err *FormError }

// jsonField is a value and its path in the request.
type jsonField struct {
	path  string
	value jsondoc.Value
}

func (r *requestParser) fail(at, format string, args ...any) {
	if r.err == nil {
		r.err = &FormError{At: at, Problem: fmt.Sprintf(format, args...)}
	}
}

func joinPath(at, name string) string {
	if at == "" {
		return name
	}
	return at + "/" + name
}

// requiredField returns a required member of an object.
func (r *requestParser) requiredField(p jsonField, name string) jsonField {
	out := jsonField{path: joinPath(p.path, name)}
	if p.value.Kind() != jsondoc.Object {
		r.fail(p.path, "Expected object, found: %s", p.value.Canonical().Append(nil))
		return out
	}
	v, ok := p.value.Lookup(name)
	if !ok {
		r.fail(p.path, "Missing required field '%s' in object: %s", name,
			p.value.Canonical().Append(nil))
	}
	out.value = v
	return out
}

// boundedString returns a string, which must not be longer than maxBytes.
func (r *requestParser) boundedString(p jsonField, maxBytes int) string {
	s, ok := p.value.Str()
	if !ok {
		r.fail(p.path, "type must be string, but is %s", p.value.Kind())
	}
	if len(s) > maxBytes {
		r.fail(p.path, "at most %d bytes are allowed, not %d", maxBytes, len(s))
	}
	return s
}

// optionalString returns the text of a member that may be missing or null.
func (r *requestParser) optionalString(p jsonField, name string, maxBytes int) string {
	v, ok := p.value.Lookup(name)
	if !ok || v.IsNull() {
		return ""
	}
	return r.boundedString(jsonField{joinPath(p.path, name), v}, maxBytes)
}

func (r *requestParser) decodeBase64(at, text string) []byte {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		r.fail(at, "the text is not base64")
	}
	return b
}

func (r *requestParser) parseRequest(p jsonField) *Request {
	req := &Request{}
	network := r.requiredField(p, "node_info_network")
	r.parseNetwork(network, &req.Info)
	req.Info.QuoteInfo = r.parseQuote(r.requiredField(p, "quote_info"))
	req.Info.EncryptionPubKey = r.boundedString(r.requiredField(p, "public_encryption_key"),
		keys.MaxPEM)
	req.Startup = r.parseStartupSeqno(r.requiredField(p, "startup_seqno"))
	if r.err != nil {
		return nil
	}
	req.Info.CertificateSigningRequest = r.optionalString(p, "certificate_signing_request",
		keys.MaxPEM)
	if v := p.value.Get("node_data"); !v.IsNull() {
		req.Info.NodeData = v.Canonical().Append(nil)
	}
	if _, err := keys.ParseEncryptionPublicPEM([]byte(req.Info.EncryptionPubKey)); err != nil {
		// With such a key on the ledger every later rekey would fail.
		r.fail("public_encryption_key", "%v", err)
	}
	req.offer, req.warrant = r.parseKeyOffer(p), r.parseWarrant(p)
	req.Evidence = *EvidenceOf(&req.Info.QuoteInfo)
	return req
}

// EvidenceOf returns the evidence in a row of nodes.info.
func EvidenceOf(q *tables.QuoteInfo) *attest.Evidence {
	return &attest.Evidence{
		Format: attest.Format(q.Format), Quote: q.Quote, Endorsements: q.Endorsements,
		UVMEndorsements: q.UVMEndorsements, EndorsedTCB: q.EndorsedTCB,
	}
}

// parseKeyOffer reads the offer of a key for the response. CCF's nodes send none.
func (r *requestParser) parseKeyOffer(p jsonField) *keyOffer {
	v, ok := p.value.Lookup(offerName)
	if !ok || v.IsNull() {
		return nil
	}
	at := jsonField{offerName, v}
	const maxKey = 4 << 10
	return &keyOffer{
		Key: r.decodeBase64(joinPath(offerName, "key"), r.boundedString(r.requiredField(at, "key"),
			maxKey)),
		Signature: r.decodeBase64(joinPath(offerName, "signature"),
			r.boundedString(r.requiredField(at, "signature"), 2*maxSignature)),
	}
}

// parseStartupSeqno reads a seqno or null.
func (r *requestParser) parseStartupSeqno(p jsonField) *ledger.Seqno {
	if p.value.IsNull() {
		return nil
	}
	var n ledger.Seqno
	if err := jsondoc.Unmarshal(p.value.Append(nil), &n); err != nil {
		r.fail(p.path, "type must be number, but is %s", p.value.Kind())
	}
	return &n
}

// parseNetwork reads the addresses of a node.
func (r *requestParser) parseNetwork(p jsonField, info *tables.NodeInfo) {
	peer := r.requiredField(p, "node_to_node_interface")
	rpc := r.requiredField(p, "rpc_interfaces")
	if r.err == nil && rpc.value.Kind() != jsondoc.Object {
		r.fail(rpc.path, "Expected object, found: %s", rpc.value.Canonical().Append(nil))
	}
	if r.err != nil {
		return
	}
	info.NodeToNodeInterface = r.parseInterface(peer)
	members := rpc.value.Canonical().Members()
	if len(members) > maxInterfaces {
		r.fail(rpc.path, "at most %d interfaces are allowed, not %d", maxInterfaces, len(members))
		return
	}
	info.RPCInterfaces = map[string]jsondoc.Opaque{}
	for _, m := range members {
		if len(m.Name) > maxName {
			r.fail(rpc.path, "the name of an interface has at most %d bytes", maxName)
			return
		}
		info.RPCInterfaces[m.Name] = r.parseInterface(jsonField{
			joinPath(rpc.path, m.Name), m.Value,
		})
	}
	if v := p.value.Get("will_locally_seal_ledger_secrets"); v.Kind() == jsondoc.Bool {
		info.WillLocallySealLedgerSecrets = string(v.Append(nil)) == "true"
	}
	fillLegacyAddresses(info, firstInterface(members))
}

// parseInterface reads one interface, which is kept as the joining node wrote it.
func (r *requestParser) parseInterface(p jsonField) jsondoc.Opaque {
	r.boundedString(r.requiredField(p, "bind_address"), maxAddress)
	r.optionalString(p, "published_address", maxAddress)
	return p.value.Canonical().Append(nil)
}

func firstInterface(members []jsondoc.Member) jsondoc.Value {
	if len(members) == 0 {
		return jsondoc.Value{}
	}
	return members[0].Value
}

// fillLegacyAddresses fills the members that readers of CCF's older releases know.
func fillLegacyAddresses(info *tables.NodeInfo, first jsondoc.Value) {
	published := func(v jsondoc.Value) string { s, _ := v.Get("published_address").Str(); return s }
	peer, err := jsondoc.Parse(info.NodeToNodeInterface)
	if err != nil {
		return
	}
	info.NodeHost, info.NodePort = splitAddress(published(peer))
	bound, _ := first.Get("bind_address").Str()
	info.RPCHost, info.RPCPort = splitAddress(bound)
	info.PubHost, info.PubPort = splitAddress(published(first))
}

// splitAddress splits at the last colon, and removes the brackets of an IPv6 address.
func splitAddress(address string) (host, port string) {
	if host, port, err := net.SplitHostPort(address); err == nil {
		return host, port
	}
	at := strings.LastIndexByte(address, ':')
	if at < 0 {
		return address, ""
	}
	return address[:at], address[at+1:]
}

var formats = map[string]bool{
	string(tables.QuoteSGX): true, string(tables.QuoteVirtual): true, string(tables.QuoteSNP): true,
	string(tables.QuoteTDX): true, string(tables.QuoteAzureSNP): true,
}

func (r *requestParser) parseQuote(p jsonField) (q tables.QuoteInfo) {
	format := r.requiredField(p, "format")
	name := r.boundedString(format, maxName)
	if r.err == nil && !formats[name] {
		r.fail(format.path, "%s is not convertible to QuoteFormat", format.value.Append(nil))
	}
	quote, endorsements := r.requiredField(p, "quote"), r.requiredField(p, "endorsements")
	if r.err != nil {
		return q
	}
	const encoded = (maxQuote + 2) / 3 * 4
	q.Format = tables.QuoteFormat(name)
	q.Quote = r.decodeBase64(quote.path, r.boundedString(quote, encoded))
	q.Endorsements = r.decodeBase64(endorsements.path, r.boundedString(endorsements, encoded))
	q.UVMEndorsements = r.decodeBase64(joinPath(p.path, "uvm_endorsements"),
		r.optionalString(p, "uvm_endorsements", encoded))
	q.EndorsedTCB = r.optionalString(p, "endorsed_tcb", maxName)
	return q
}

// Encode writes the request of a node with this row, as CCF's nodes write it.
func Encode(info *tables.NodeInfo, startup *ledger.Seqno) ([]byte, error) {
	return encodeRequest(info, startup, nil, nil)
}

func encodeRequest(info *tables.NodeInfo, startup *ledger.Seqno, o *keyOffer,
	w *Warrant) ([]byte, error) {
	network := map[string]any{
		"node_to_node_interface": info.NodeToNodeInterface, "rpc_interfaces": info.RPCInterfaces,
		"nodehost": info.NodeHost, "nodeport": info.NodePort, "pubhost": info.PubHost,
		"pubport": info.PubPort, "rpchost": info.RPCHost, "rpcport": info.RPCPort,
	}
	if info.WillLocallySealLedgerSecrets {
		network["will_locally_seal_ledger_secrets"] = true
	}
	body := map[string]any{
		"node_info_network": network, "public_encryption_key": info.EncryptionPubKey,
		"quote_info": info.QuoteInfo, "startup_seqno": startup,
	}
	if info.CertificateSigningRequest != "" {
		body["certificate_signing_request"] = info.CertificateSigningRequest
	}
	if o != nil {
		body[offerName] = o
	}
	if w != nil {
		body[warrantName] = w
	}
	if info.NodeData != nil {
		body["node_data"] = info.NodeData
	}
	return jsondoc.Marshal(body)
}
