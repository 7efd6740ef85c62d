//go:build integration

package logging

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync"

	"concordat/ledger/cose"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// issuerKey returns the key that signs tokens of an issuer that both services trust.
var issuerKey = sync.OnceValue(func() *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	return key
})

const issuer = "https://issuer.example"

func b64url(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// token returns the same token for both services.
var token = sync.OnceValue(func() string {
	text := b64url([]byte(`{"alg":"ES256","kid":"key-1"}`)) + "." +
		b64url([]byte(`{"iss":"`+issuer+`","sub":"alice","exp":4102444800,"roles":["a","b"],"none":{}}`))
	digest := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, issuerKey(), digest[:])
	if err != nil {
		panic(err)
	}
	return text + "." + b64url(append(r.FillBytes(make([]byte, 32)),
		s.FillBytes(make([]byte, 32))...))
})

// trustActions makes the first user an administrator, and the issuer trusted.
func trustActions(user string) []service.Action {
	point, err := issuerKey().PublicKey.Bytes()
	if err != nil {
		panic(err)
	}
	key := service.Args{
		"kty": "EC", "crv": "P-256", "kid": "key-1", "issuer": issuer, "x": b64url(point[1:33]),
		"y": b64url(point[33:]),
	}
	return []service.Action{
		{Name: "set_user_data", Args: service.Args{"user_id": user, "user_data": service.Args{
			"name": "zero", "isAdmin": true, "n": []any{1, 2.5, service.Args{}},
		}}},
		{Name: "set_jwt_issuer", Args: service.Args{
			"issuer": issuer, "jwks": service.Args{"keys": []any{key}},
		}},
	}
}

// response is a service's response.
type response struct {
	status int
	header http.Header
	body   []byte
}

func (a *response) tx() string { return a.header.Get("x-ms-ccf-transaction-id") }

// conn returns the client of one identity, whose responses are compared with the documents.
func (s *testService) conn(as string) *http.Client {
	if s.conns[as] == nil {
		s.conns[as] = s.HTTP(as, func(t *http.Transport) { t.DisableCompression = true })
		s.conns[as].Transport = s.api.Transport(s.conns[as].Transport)
	}
	return s.conns[as]
}

func (s *testService) send(url string, r request) *response {
	s.Helper()
	header := http.Header{"Accept": nil, "User-Agent": nil, "Accept-Encoding": nil}
	for name, value := range r.header {
		header.Set(name, s.expandPlaceholders(value))
	}
	if r.jwt {
		header.Set("authorization", "Bearer "+token())
	}
	a := service.Send(s, s.conn(r.as), r.method, url+s.expandPlaceholders(r.path), header,
		string(s.body(r)))
	return &response{a.Status, a.Header, []byte(a.Body)}
}

// body returns the request's body, signed by the user that the request names, if any.
func (s *testService) body(r request) []byte {
	if r.signed == "" {
		return []byte(r.body)
	}
	p := s.people[r.signed]
	h := cose.RequestHeader{Kid: p.id, Method: r.method, Target: r.path}
	return fixture.Must(cose.SignUser(rand.Reader, p.key, h, []byte(r.body)))(s)
}

// expandPlaceholders replaces {tx:NAME} and {seqno:NAME} by transactions, {etag:MESSAGE} by an
// entity tag, and {bare:MESSAGE} by the tag without quotes.
func (s *testService) expandPlaceholders(text string) string {
	for name, tx := range s.seen {
		_, seqno, _ := strings.Cut(tx, ".")
		text = strings.NewReplacer("{tx:"+name+"}", tx, "{seqno:"+name+"}", seqno).Replace(text)
	}
	return etags.ReplaceAllStringFunc(text, func(m string) string {
		tag := fmt.Sprintf("%x", sha256.Sum256([]byte(m[len("{etag:"):len(m)-1])))
		if strings.HasPrefix(m, "{etag:") {
			tag = `"` + tag + `"`
		}
		return tag
	})
}

// etags matches messages whose entity tags a request sends.
var etags = regexp.MustCompile(`\{(etag|bare):[^}]*\}`)

// sendAndPoll sends a request. If the request says so, it repeats that while the response is 202.
func (s *testService) sendAndPoll(r request) *response {
	s.Helper()
	for {
		a := s.send(s.Nodes()[0].URL, r)
		if a.status == http.StatusAccepted && r.poll {
			continue
		}
		if r.name != "" {
			s.seen[r.name] = a.tx()
		}
		return a
	}
}

// normalizeResponse returns a response without the values that differ between two services of one
// application.
func (s *testService) normalizeResponse(a *response) string {
	var headers []string
	for name, values := range a.header {
		value := strings.Join(values, ", ")
		switch name = strings.ToLower(name); name {
		case "content-length": // follows from the body
			continue
		case "x-concordat-error-id": // a script throws where Go returns an error with a status
			continue
		case "x-ms-ccf-transaction-id":
			value = "<tx>"
		case "location":
			value = "<a node>" + value[strings.Index(value, "/app"):]
		case "x-concordat-receipt":
			value = "<receipt>"
		}
		headers = append(headers, name+": "+value)
	}
	slices.Sort(headers)
	body := s.normalizeBody(a.body)
	if a.status == http.StatusAccepted { // names the seqnos that are being fetched
		body = numbers.ReplaceAllString(body, "<number>")
	}
	return fmt.Sprintf("%d\n%s\n%s", a.status, strings.Join(headers, "\n"), body)
}

var numbers = regexp.MustCompile(`\d+`)

func (s *testService) normalizeBody(body []byte) string {
	var v any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	text := string(body)
	if d.Decode(&v) == nil && !d.More() {
		// members in order of name
		text = string(fixture.Encode(s, s.normalizeValue(v, "")))
	}
	for name, p := range s.people {
		text = strings.ReplaceAll(text, p.id, "<id of "+name+">")
		text = strings.ReplaceAll(text, strings.TrimSpace(string(p.cert)),
			"<certificate of "+name+">")
	}
	for _, name := range s.longestFirst() {
		text = strings.ReplaceAll(text, s.seen[name], "<tx of "+name+">")
	}
	return text
}

// longestFirst returns the names with the longest transaction ids first, so that 2.13 is not taken
// for 2.1.
func (s *testService) longestFirst() []string {
	var names []string
	for name, tx := range s.seen {
		if tx != "" {
			names = append(names, name)
		}
	}
	sort.Slice(names, func(i, j int) bool {
		return len(s.seen[names[i]]) > len(s.seen[names[j]]) ||
			len(s.seen[names[i]]) == len(s.seen[names[j]]) && names[i] < names[j]
	})
	return names
}

func (s *testService) normalizeValue(v any, key string) any {
	switch x := v.(type) {
	case map[string]any:
		for k := range x {
			x[k] = s.normalizeValue(x[k], k)
		}
		if key == "receipt" {
			normalizeReceipt(x)
		}
	case []any:
		for i := range x {
			x[i] = s.normalizeValue(x[i], "")
		}
	case json.Number:
		for name, tx := range s.seen {
			if _, seqno, _ := strings.Cut(tx, "."); key == "seqno" && seqno == x.String() {
				return "<seqno of " + name + ">"
			}
		}
	case string:
		if key == "receipt" {
			return "<COSE receipt>"
		}
	}
	return v
}

// normalizeReceipt replaces the values of a receipt by their names, except for the claims digest,
// which the application chose. It removes the member that marks a signature transaction: that is
// part of CCF's JavaScript API and of no receipt, so only scripts have it.
func normalizeReceipt(r map[string]any) {
	delete(r, "is_signature_transaction")
	for k, v := range r {
		if k == "leaf_components" {
			leaf := v.(map[string]any)
			leaf["commit_evidence"], leaf["write_set_digest"] = "<evidence>", "<digest>"
		} else {
			r[k] = "<" + k + ">"
		}
	}
}

// nodeURLs returns the addresses of an interface, the primary's first.
func (s *testService) nodeURLs(iface string) (urls []string) {
	s.Helper()
	for _, n := range append([]*sandbox.Node{s.Leader()}, s.Backups()...) {
		urls = append(urls, "https://"+service.Addresses(s, n.Dir)[iface])
	}
	return urls
}
