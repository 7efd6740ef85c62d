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
	// offer is a key to seal the answer for, nil if the node has none.
	offer *offer
	// warrant says whose node it is, nil if it does not say.
	warrant *Warrant
}

// FormError names what is missing or wrong in a request, in the words of CCF's JSON library, which
// clients see.
type FormError struct {
	At, Problem string
}

func (e *FormError) Error() string { return "At #/" + e.At + ": " + e.Problem }

// ParseRequest reads a request. The error is a *FormError, or jsondoc's for a text that is not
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
	r := &reader{}
	req := r.request(part{value: doc})
	if r.err != nil {
		return nil, r.err
	}
	return req, nil
}

// reader reads a request. It keeps the first mistake.
type reader struct{ err *FormError }

// part is a value and its place in the request.
type part struct {
	at    string
	value jsondoc.Value
}

func (r *reader) fail(at, format string, args ...any) {
	if r.err == nil {
		r.err = &FormError{At: at, Problem: fmt.Sprintf(format, args...)}
	}
}

func below(at, name string) string {
	if at == "" {
		return name
	}
	return at + "/" + name
}

// field returns a required member of an object.
func (r *reader) field(p part, name string) part {
	out := part{at: below(p.at, name)}
	if p.value.Kind() != jsondoc.Object {
		r.fail(p.at, "Expected object, found: %s", p.value.Canonical().Append(nil))
		return out
	}
	v, ok := p.value.Lookup(name)
	if !ok {
		r.fail(p.at, "Missing required field '%s' in object: %s", name,
			p.value.Canonical().Append(nil))
	}
	out.value = v
	return out
}

// text returns a string, which must not be longer than most.
func (r *reader) text(p part, most int) string {
	s, ok := p.value.Str()
	if !ok {
		r.fail(p.at, "type must be string, but is %s", p.value.Kind())
	}
	if len(s) > most {
		r.fail(p.at, "at most %d bytes are allowed, not %d", most, len(s))
	}
	return s
}

// optional returns the text of a member that may be missing or null.
func (r *reader) optional(p part, name string, most int) string {
	v, ok := p.value.Lookup(name)
	if !ok || v.IsNull() {
		return ""
	}
	return r.text(part{below(p.at, name), v}, most)
}

func (r *reader) base64(at, text string) []byte {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		r.fail(at, "the text is not base64")
	}
	return b
}

func (r *reader) request(p part) *Request {
	req := &Request{}
	network := r.field(p, "node_info_network")
	r.network(network, &req.Info)
	req.Info.QuoteInfo = r.quote(r.field(p, "quote_info"))
	req.Info.EncryptionPubKey = r.text(r.field(p, "public_encryption_key"), keys.MaxPEM)
	req.Startup = r.startup(r.field(p, "startup_seqno"))
	if r.err != nil {
		return nil
	}
	req.Info.CertificateSigningRequest = r.optional(p, "certificate_signing_request", keys.MaxPEM)
	if v := p.value.Get("node_data"); !v.IsNull() {
		req.Info.NodeData = v.Canonical().Append(nil)
	}
	if _, err := keys.ParseEncryptionPublicPEM([]byte(req.Info.EncryptionPubKey)); err != nil {
		// With such a key on the ledger every later rekey would fail.
		r.fail("public_encryption_key", "%v", err)
	}
	req.offer, req.warrant = r.handover(p), r.warrant(p)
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

// handover reads the offer of a key for the answer. CCF's nodes send none.
func (r *reader) handover(p part) *offer {
	v, ok := p.value.Lookup(offerName)
	if !ok || v.IsNull() {
		return nil
	}
	at := part{offerName, v}
	const maxKey = 4 << 10
	return &offer{
		Key: r.base64(below(offerName, "key"), r.text(r.field(at, "key"), maxKey)),
		Signature: r.base64(below(offerName, "signature"),
			r.text(r.field(at, "signature"), 2*maxSignature)),
	}
}

// startup reads a seqno or null.
func (r *reader) startup(p part) *ledger.Seqno {
	if p.value.IsNull() {
		return nil
	}
	var n ledger.Seqno
	if err := jsondoc.Unmarshal(p.value.Append(nil), &n); err != nil {
		r.fail(p.at, "type must be number, but is %s", p.value.Kind())
	}
	return &n
}

// network reads the addresses of a node.
func (r *reader) network(p part, info *tables.NodeInfo) {
	peer := r.field(p, "node_to_node_interface")
	rpc := r.field(p, "rpc_interfaces")
	if r.err == nil && rpc.value.Kind() != jsondoc.Object {
		r.fail(rpc.at, "Expected object, found: %s", rpc.value.Canonical().Append(nil))
	}
	if r.err != nil {
		return
	}
	info.NodeToNodeInterface = r.place(peer)
	members := rpc.value.Canonical().Members()
	if len(members) > maxInterfaces {
		r.fail(rpc.at, "at most %d interfaces are allowed, not %d", maxInterfaces, len(members))
		return
	}
	info.RPCInterfaces = map[string]jsondoc.Opaque{}
	for _, m := range members {
		if len(m.Name) > maxName {
			r.fail(rpc.at, "the name of an interface has at most %d bytes", maxName)
			return
		}
		info.RPCInterfaces[m.Name] = r.place(part{below(rpc.at, m.Name), m.Value})
	}
	if v := p.value.Get("will_locally_seal_ledger_secrets"); v.Kind() == jsondoc.Bool {
		info.WillLocallySealLedgerSecrets = string(v.Append(nil)) == "true"
	}
	legacy(info, rpcFirst(members))
}

// place reads one interface, which is kept as the joining node wrote it.
func (r *reader) place(p part) jsondoc.Opaque {
	r.text(r.field(p, "bind_address"), maxAddress)
	r.optional(p, "published_address", maxAddress)
	return p.value.Canonical().Append(nil)
}

func rpcFirst(members []jsondoc.Member) jsondoc.Value {
	if len(members) == 0 {
		return jsondoc.Value{}
	}
	return members[0].Value
}

// legacy fills the members that readers of older releases know.
func legacy(info *tables.NodeInfo, first jsondoc.Value) {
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
	string(tables.QuoteTDX): true,
}

func (r *reader) quote(p part) (q tables.QuoteInfo) {
	format := r.field(p, "format")
	name := r.text(format, maxName)
	if r.err == nil && !formats[name] {
		r.fail(format.at, "%s is not convertible to QuoteFormat", format.value.Append(nil))
	}
	quote, endorsements := r.field(p, "quote"), r.field(p, "endorsements")
	if r.err != nil {
		return q
	}
	const encoded = (maxQuote + 2) / 3 * 4
	q.Format = tables.QuoteFormat(name)
	q.Quote = r.base64(quote.at, r.text(quote, encoded))
	q.Endorsements = r.base64(endorsements.at, r.text(endorsements, encoded))
	q.UVMEndorsements = r.base64(below(p.at, "uvm_endorsements"),
		r.optional(p, "uvm_endorsements", encoded))
	q.EndorsedTCB = r.optional(p, "endorsed_tcb", maxName)
	return q
}

// Encode writes the request of a node with this row, as CCF's nodes write it.
func Encode(info *tables.NodeInfo, startup *ledger.Seqno) ([]byte, error) {
	return encode(info, startup, nil, nil)
}

func encode(info *tables.NodeInfo, startup *ledger.Seqno, o *offer, w *Warrant) ([]byte, error) {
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
