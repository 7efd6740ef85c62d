//go:build integration

package logging

import (
	"fmt"
	"strings"
)

// request is one line of the conformance run.
type request struct {
	name         string // of the transaction of its response, for later requests
	as           string // the sender: user0, user1, member0, or "" without a certificate
	jwt          bool   // a bearer token is sent
	signed       string // the user who signs the body
	method, path string
	header       map[string]string
	body         string
	poll         bool // ask again while the response is 202
	differ       *difference
}

// difference is a request that the two applications answer differently on purpose.
type difference struct {
	inGo, inJavaScript int // statuses
	why                string
}

// Differences of the JavaScript application, with the reasons.
var (
	throws = func(status int) *difference {
		return &difference{
			status, 500, "the sample in JavaScript throws on input of the wrong shape, as CCF's does; typed handlers in Go refuse it and say what is wrong",
		}
	}
	anyID = &difference{
		400, 200, "an id in JavaScript is whatever has a toString(); in Go it is a number that fits 64 bits",
	}
	ours = func(status int) *difference {
		return &difference{
			status, 404, "parts of COSE receipts are out of reach for JavaScript: its API of past transactions has the JSON receipt only, as CCF's",
		}
	}
	accepts = &difference{
		406, 200, "typed handlers in Go honour the accept header, as CCF's C++ applications do; answers of scripts go out as they are, as in CCF",
	}
	repeated = &difference{
		200, 404, "of a parameter that comes twice the node takes the first, as CCF's C++ applications do; the sample in JavaScript the last",
	}
	extra  = &difference{200, 404, "the issuer of COSE signatures is not told to scripts"}
	policy = func(status int) *difference {
		return &difference{
			status, status,
			"the application in Go has a policy of its own, whose refusals are the node's; in JavaScript a handler refuses",
		}
	}
	named = func(status int) *difference {
		return &difference{status, 200, "the id of its own transaction is not told to a script"}
	}
	indexes = func(status int) *difference {
		return &difference{
			status, 404, "indexes for JavaScript come and go with the application that declares them (indexed_maps)",
		}
	}
)

type headers = map[string]string

var jsonBody = headers{"content-type": "application/json"}

func post(path, body string) request {
	return request{as: "user0", method: "POST", path: path, body: body, header: jsonBody}
}
func get(path string) request { return request{as: "user0", method: "GET", path: path} }
func del(path string) request { return request{as: "user0", method: "DELETE", path: path} }

func (r request) named(name string) request     { r.name = name; return r }
func (r request) by(as string) request          { r.as = as; return r }
func (r request) bearer() request               { r.as, r.jwt = "", true; return r }
func (r request) polled() request               { r.poll = true; return r }
func (r request) with(h headers) request        { r.header = h; return r }
func (r request) differs(d *difference) request { r.differ = d; return r }
func (r request) past(name string) request {
	return r.with(headers{"x-ms-ccf-transaction-id": "{tx:" + name + "}"})
}
func (r request) signedBy(user string) request {
	r.as, r.signed, r.header = "", user, headers{"content-type": "application/cose"}
	return r
}

// requests is the whole run: every endpoint of both applications, with every kind of caller, in
// right and wrong use. The order matters.
var requests = concat(recordRequests, conditionRequests, callerRequests, historyRequests,
	sparseRequests(), proofRequests, indexRequests, afterCommitRequests, frameRequests)

func concat(lists ...[]request) (all []request) {
	for _, l := range lists {
		all = append(all, l...)
	}
	return all
}

var recordRequests = []request{
	get("/app/log/private?id=1"),
	post("/app/log/private", `{"id":1,"msg":"one"}`).named("p1"),
	post("/app/log/private", `{"id":18446744073709551615,"msg":"\u00fc \u0001 \"<&>\" \u2028"}`),
	get("/app/log/private?id=1"),
	get("/log/private?id=1"),
	get("/app/log/private?id=1&id=2").differs(repeated),
	get("/app/log/private?x=1&id=%31&y"),
	get("/app/log/private?id=nonsense"),
	get("/app/log/private").differs(throws(400)),
	get("/app/log/private?id=1").bearer(),
	get("/app/log/private?id=1").by("user1"),
	get("/app/log/private?id=1").by("member0"),
	get("/app/log/private?id=1").by(""),
	get("/app/log/private?id=1").with(headers{"accept": "text/html"}).differs(accepts),
	get("/app/log/private?id=1").with(headers{"accept": "*/*"}),
	post("/app/log/private", `{"id":2,"msg":"two"}`).bearer(),
	post("/app/log/private?scope=s", `{"id":1,"msg":"scoped"}`),
	get("/app/log/private?scope=s&id=1"),
	get("/app/log/private/count?scope=s"),
	get("/app/log/private/count?scope=empty"),
	post("/app/log/private", `{"id":1,"msg":`).differs(throws(400)),
	post("/app/log/private", ``).differs(throws(400)),
	post("/app/log/private", `{"msg":"no id"}`).differs(throws(400)),
	post("/app/log/private", `{"id":"a","msg":"x"}`).differs(anyID),
	del("/app/log/private?id=a").differs(&difference{
		404, 200, "the record was written in JavaScript alone, see above",
	}),
	post("/app/log/private", `{"id":5,"msg":""}`),
	get("/app/log/private?id=5"),
	del("/app/log/private?id=5"),
	del("/app/log/private?id=5"),
	del("/app/log/private").differs(throws(400)),
	get("/app/log/private/count"),
	get("/app/log/private/backup?id=1"),
	get("/app/log/public/backup?id=1"),
	post("/app/log/public", `{"id":1,"msg":"one"}`).named("q1"),
	post("/app/log/public", `{"id":1,"msg":"one again","record_claim":true}`).named("q2"),
	get("/app/log/public?id=1"),
	get("/app/log/public?id=9"),
	get("/app/log/public/count"),
	post("/app/log/public?scope=s", `{"id":1,"msg":"scoped"}`),
	get("/app/log/public?id=1&scope=s"),
	del("/app/log/public/all?scope=s"),
	get("/app/log/public?id=1&scope=s"),
	get("/app/log/public/count?scope=s"),
	post("/app/log/private/raw_text/a%2Fb", `raw`).with(headers{"content-type": "text/plain"}),
	get("/app/log/private?id=a%252Fb"),
	post("/app/log/private/raw_text/7", ``).with(headers{"content-type": "text/plain"}),
	post("/app/log/private/raw_text/7", `x`),
	post("/app/log/private/raw_text/7/8", `x`),
	del("/app/log/private?id=a%252Fb"),
	del("/app/log/private?id=7"),
}

// tagUnknown is a valid tag that no record has.
const tagUnknown = `"abc"`

var conditionRequests = []request{
	get("/app/log/public?id=1").with(headers{"if-match": "*"}),
	get("/app/log/public?id=1").with(headers{"if-match": tagUnknown}),
	get("/app/log/public?id=1").with(headers{"if-none-match": tagUnknown}),
	get("/app/log/public?id=1").with(headers{"if-none-match": "*"}),
	get("/app/log/public?id=1").with(headers{"if-none-match": "{etag:one again}"}),
	get("/app/log/public?id=1").with(headers{"if-match": tagUnknown + ", {etag:one again}"}),
	get("/app/log/public?id=1").with(headers{"if-match": "{bare:one again}"}),
	get("/app/log/public?id=1").with(headers{"if-match": `"*"`}),
	get("/app/log/public?id=1").with(headers{"if-match": "abc"}),
	get("/app/log/public?id=1").with(headers{"if-none-match": `"a`}),
	get("/app/log/public?id=99").with(headers{"if-match": "*"}),
	post("/app/log/public", `{"id":1,"msg":"changed"}`).with(headers{"if-match": tagUnknown}),
	get("/app/log/public?id=1"),
	post("/app/log/public",
		`{"id":1,"msg":"changed"}`).with(headers{"if-match": "{etag:one again}"}),
	post("/app/log/public", `{"id":1,"msg":"changed"}`).with(headers{"if-none-match": "*"}),
	post("/app/log/public", `{"id":1,"msg":"changed"}`).with(headers{"if-none-match": "W/x"}),
	post("/app/log/public", `{"id":3,"msg":"new"}`).with(headers{"if-none-match": "*"}),
	post("/app/log/public", `{"id":4,"msg":"new"}`).with(headers{"if-match": "*"}),
	del("/app/log/public?id=3").with(headers{"if-match": tagUnknown}),
	del("/app/log/public?id=3").with(headers{"if-none-match": "*"}),
	del("/app/log/public?id=3").with(headers{"if-none-match": "{etag:new}"}),
	get("/app/log/public?id=3"),
	del("/app/log/public?id=3").with(headers{"if-match": "{etag:new}"}),
	del("/app/log/public?id=3").with(headers{"if-match": "*"}),
	del("/app/log/public?id=3").with(headers{"if-none-match": "*"}),
	del("/app/log/public?id=3"),
	del("/app/log/public?id=3").with(headers{"if-match": "x"}),
}

var callerRequests = []request{
	post("/app/log/private/admin_only", `{"id":10,"msg":"admin"}`),
	get("/app/log/private?id=10"),
	post("/app/log/private/admin_only", `{"id":11,"msg":"admin"}`).by("user1"),
	post("/app/log/private/admin_only", `{"id":11,"msg":"admin"}`).bearer(),
	get("/app/log/private?id=11"),
	post("/app/log/private/prefix_cert", `{"id":12,"msg":"mine"}`),
	get("/app/log/private?id=12"),
	post("/app/log/private/prefix_cert", `{"id":12,"msg":"mine"}`).bearer().differs(throws(400)),
	post("/app/log/private/anonymous", `{"id":13,"msg":"nobody"}`).by(""),
	get("/app/log/private?id=13"),
	post("/app/log/private/anonymous/v2", `{"id":13,"msg":"nobody"}`).by("").differs(named(200)),
	get("/app/log/private?id=13"),
	post("/app/log/private/anonymous/v2?fail=true",
		`{"id":13,"msg":"nobody again"}`).by("").differs(named(500)),
	get("/app/log/private?id=13"),
	post("/app/multi_auth", ``),
	post("/app/multi_auth", ``).by("user1"),
	post("/app/multi_auth", ``).by("member0"),
	post("/app/multi_auth", ``).by(""),
	post("/app/multi_auth", ``).bearer(),
	post("/app/multi_auth", `content`).signedBy("user0"),
	{as: "user0", jwt: true, signed: "user1", method: "POST", path: "/app/multi_auth", body: "content", header: headers{"content-type": "application/cose"}},
	get("/app/custom_auth").by("").differs(policy(401)),
	get("/app/custom_auth").with(headers{"x-custom-auth-name": "Alice"}).differs(policy(401)),
	get("/app/custom_auth").with(headers{
		"x-custom-auth-name": "", "x-custom-auth-age": "42",
	}).differs(policy(401)),
	get("/app/custom_auth").with(headers{"x-custom-auth-name": "Alice", "x-custom-auth-age": "42"}),
	get("/app/custom_auth").with(headers{
		"x-custom-auth-name": "Alice", "x-custom-auth-age": "15",
	}).differs(policy(401)),
	get("/app/custom_auth").with(headers{
		"x-custom-auth-name": "Alice", "x-custom-auth-age": "old",
	}).differs(policy(401)),
	get("/app/custom_auth").with(headers{"x-custom-auth-explode": "Boom"}).differs(policy(500)),
	post("/app/log/cose_signed_content", `{"said":"so"}`).signedBy("user1"),
	post("/app/log/cose_signed_content", `x`),
	post("/app/log/cose_signed_content", `x`).with(headers{"content-type": "application/cose"}),
	get("/app/log/request_query?a=1&b=%20x+y&&c"),
	get("/app/log/request_query"),
	get("/app/cose_signatures_config").differs(extra),
}

var historyRequests = []request{
	post("/app/log/private", `{"id":20,"msg":"first"}`).named("h1"),
	post("/app/log/private", `{"id":20,"msg":"second"}`).named("h2"),
	post("/app/log/public", `{"id":21,"msg":"third","record_claim":true}`).named("h3"),
	post("/app/log/public",
		`{"id":21,"msg":"fourth"}`).with(headers{"x-concordat-wait": "committed"}).named("h4"),
	get("/app/log/private/historical?id=20").past("h1"),
	get("/app/log/private/historical?id=20").past("h1").polled(),
	get("/app/log/private/historical?id=20").past("h2").polled(),
	get("/app/log/private/historical?id=21").past("h2").polled(),
	get("/app/log/private/historical").past("h2").polled().differs(throws(400)),
	get("/app/log/private/historical?id=20"),
	get("/app/log/private/historical?id=20").with(headers{"x-ms-ccf-transaction-id": "abc"}),
	get("/app/log/private/historical?id=20").with(headers{"x-ms-ccf-transaction-id": "2.99999999"}),
	get("/app/log/private/historical?id=20").with(headers{"x-ms-ccf-transaction-id": "1.2"}),
	get("/app/log/private/historical?id=20").past("h1").by(""),
	get("/app/log/private/historical_receipt?id=20").past("h1").polled(),
	get("/app/log/public/historical?id=21").past("h3").polled(),
	get("/app/log/public/historical_receipt?id=21").past("h3").polled(),
	get("/app/log/public/historical_receipt?id=99").past("h3").polled().differs(
		&difference{
			404, 404, "the sample in JavaScript adds the receipt to the error too, as CCF's does",
		}),
	get("/app/log/private/historical/range?id=20&from_seqno={seqno:h1}"),
	get("/app/log/private/historical/range?id=20&from_seqno={seqno:h1}").polled(),
	get("/app/log/private/historical/range?id=20&from_seqno={seqno:h1}&to_seqno={seqno:h1}").polled(),
	get("/app/log/private/historical/range?id=99"),
	get("/app/log/private/historical/range?id=20&from_seqno=5&to_seqno=4"),
	get("/app/log/private/historical/range?id=20&to_seqno=99999999"),
	get("/app/log/private/historical/range?id=20&from_seqno=x").differs(
		&difference{400, 400, "each sample has its own words for a parameter that is no number"}),
	get("/app/log/private/historical/range").differs(throws(400)),
	get("/app/log/public/historical/range?id=21&from_seqno={seqno:h1}&to_seqno={seqno:h4}").polled(),
	get("/app/log/private/historical/sparse?id=20&seqnos={seqno:h1},{seqno:h3}").polled(),
	get("/app/log/private/historical/sparse?id=20&seqnos={seqno:h2},{seqno:h3},{seqno:h1}").polled(),
	get("/app/log/public/historical/sparse?id=21&seqnos={seqno:h3},{seqno:h4}").polled(),
	get("/app/log/private/historical/sparse?id=20&seqnos=0"),
	get("/app/log/private/historical/sparse?id=20&seqnos=a,b"),
	get("/app/log/private/historical/sparse?id=20&seqnos=1" + strings.Repeat(",2", 100)),
	get("/app/log/private/historical/sparse?id=20&seqnos=99999999"),
	get("/app/log/private/historical/sparse?id=20").differs(throws(400)),
}

// sparseRequests ask for as many transactions at once as the applications accept.
func sparseRequests() (list []request) {
	var seqnos []string
	for i := range 100 {
		name := fmt.Sprintf("s%d.", i)
		list = append(list, post("/app/log/private",
			fmt.Sprintf(`{"id":22,"msg":"%d"}`, i)).named(name))
		seqnos = append(seqnos, "{seqno:"+name+"}")
	}
	list[len(list)-1].header = headers{
		"content-type": "application/json", "x-concordat-wait": "committed",
	}
	return append(list, get("/app/log/private/historical/sparse?id=22&seqnos="+strings.Join(seqnos,
		",")).polled())
}

var indexRequests = []request{
	get("/app/log/private/committed?id=20").differs(indexes(400)),
	post("/app/log/private/install_committed_index", ``).by("").differs(indexes(200)),
	get("/app/log/private/committed?id=20").by("").differs(&difference{401, 404, "see above"}),
	post("/app/log/private/uninstall_committed_index", ``).by("").differs(indexes(200)),
	get("/app/log/private/committed?id=20").differs(indexes(400)),
}

var proofRequests = []request{
	get("/app/log/public/cose_receipt").past("h3").polled().differs(ours(200)),
	get("/app/log/public/cbor_merkle_proof").past("h3").polled().differs(ours(200)),
	get("/app/log/public/cose_signature").past("h3").polled().differs(ours(200)),
	get("/app/log/public/cose_endorsements").past("h3").polled().differs(ours(200)),
}

var afterCommitRequests = []request{
	post("/app/log/blocking/private", `{"id":30,"msg":"wait"}`),
	post("/app/log/blocking/private",
		`{"id":30,"msg":"wait"}`).with(headers{"x-concordat-wait": "committed+receipt"}),
	post("/app/log/blocking/private",
		`{"id":30,"msg":"wait"}`).with(headers{"x-concordat-wait": "committed;timeout=61s"}),
	post("/app/log/blocking/private", `{"id":30,"msg":"wait"}`).by(""),
	post("/app/log/blocking/public/receipt", `{"id":31,"msg":"wait","record_claim":true}`),
	post("/app/log/blocking/public/receipt",
		`{"id":31,"msg":"wait"}`).with(headers{"x-concordat-wait": "committed+receipt;format=cose;timeout=30s"}),
	post("/app/log/blocking/public/receipt",
		`{"id":31,"msg":"wait"}`).with(headers{"if-match": tagUnknown}),
	post("/app/log/blocking/public/cose_receipt", `{"id":31,"msg":"wait"}`),
	post("/app/log/private",
		`{"id":32,"msg":"wait"}`).with(headers{"x-concordat-wait": "committed+receipt"}),
	get("/app/log/private?id=32").with(headers{"x-concordat-wait": "committed"}),
	get("/app/log/private?id=32").with(headers{"x-concordat-read": "linearizable"}),
}

// Requests about what a node does around any application.
var frameRequests = []request{
	get("/app/nothing"),
	del("/app/log/private/count"),
	{method: "OPTIONS", path: "/app/log/private"},
	{method: "OPTIONS", path: "/app/nothing"},
	{as: "user0", method: "HEAD", path: "/app/log/private?id=1"},
	del("/app/log/private/all"),
	get("/app/log/private/count"),
	del("/app/log/public/all"),
	get("/app/log/public/count"),
}
