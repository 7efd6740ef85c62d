package frontend

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

const notFound = `{"error":{"code":"ResourceNotFound","message":`

func unknownPathResponse(path string) string {
	return `404 ` + notFound + `"Unknown path: ` + path + `."}}`
}

func TestRouting(t *testing.T) {
	w := newWorld(t, nil)
	w.call("POST", "/app/put", "first") // the state needs an id
	for _, tt := range []struct{ method, target, want string }{
		{"GET", "/node/state", `200 {"ok":true}`},
		{"GET", "/node/state?x=1#f", `200 {"ok":true}`},
		{"GET", "/node/state#f", unknownPathResponse("/state#f")},
		{"GET", "/node/nope", unknownPathResponse("/nope")},
		{"GET", "/node/", unknownPathResponse("/")},
		{"GET", "/node", unknownPathResponse("/node")},
		{"GET", "//node/state", unknownPathResponse("//node/state")},
		{"GET", "/NODE/state", unknownPathResponse("/NODE/state")},
		{"GET", "/node/%73tate", `200 {"ok":true}`},
		{"GET", "/%6Eode/%73t%61te", `200 {"ok":true}`},
		{"GET", "/node%2Fstate", unknownPathResponse("/node%2Fstate")},
		{"GET", "/node/stat%", unknownPathResponse("/stat%")},
		{"GET", "/node/gov/root", unknownPathResponse("/gov/root")},
		{"OPTIONS", "*", unknownPathResponse("*")},
		{"CONNECT", "example.com:443", unknownPathResponse("example.com:443")},
		{"GET", "http://h/node/state", unknownPathResponse("http://h/node/state")},
		{"GET", "", unknownPathResponse("")},
		{"POST", "/node/state", `405 allow=OPTIONS, GET {"error":{"code":"UnsupportedHttpVerb","message":"Allowed methods for '/state' are: OPTIONS, GET."}}`},
		{"OPTIONS", "/node/state", `204 allow=OPTIONS, GET`},
		{"HEAD", "/node/nodes/self", `200 {"ok":true}`},
		{"HEAD", "/app/put", `405 allow=OPTIONS, POST {"error":{"code":"UnsupportedHttpVerb","message":"Allowed methods for '/put' are: OPTIONS, POST."}}`},
		{"GET", "/node/nodes/self", `200 {"ok":true}`},
		{"GET", "/node/null", `204`},
		{"GET", "/gov/root", `200 {"root":7}`},
		{"GET", "/js", `200 x-ms-ccf-transaction-id=2.1 /app/js`},
		{"GET", "/app/js", `200 x-ms-ccf-transaction-id=2.1 /app/js`},
		{"GET", "/js/1", `200 x-ms-ccf-transaction-id=2.1 /app/js/{a}`},
		{"GET", "/opt", `200 x-ms-ccf-transaction-id=2.1 /app/opt`},
		{"OPTIONS", "/opt", `200 x-ms-ccf-transaction-id=2.1 /app/opt`},
		{"POST", "/opt", `405 allow=OPTIONS, GET, OPTIONS {"error":{"code":"UnsupportedHttpVerb","message":"Allowed methods for '/opt' are: OPTIONS, GET, OPTIONS."}}`},
	} {
		fixture.Equal(t, w.send(tt.method, tt.target, ""), tt.want, tt.method, tt.target)
	}
	w.open = false
	const closed = `404 {"error":{"code":"FrontendNotOpen","message":"Frontend is not open."}}`
	for _, target := range []string{"/app/js", "/gov/nope", "/foo/bar"} {
		fixture.Equal(t, w.send("GET", target, ""), closed, "closed: GET", target)
	}
}

// Checks CCF's responses for endpoints that an application should not have.
func TestBadTables(t *testing.T) {
	w := newWorld(t, nil)
	w.call("POST", "/app/put", "first") // the state needs an id
	exception := func(text string) string {
		return `500 close {"error":{"code":"InternalError","message":"Exception: ` + text + `"}}`
	}
	w.app.install("GET /amb/{a}/z", "GET /amb/z/{b}", "GET /ok")
	fixture.Equal(t, w.send("GET", "/app/amb/z/z", ""),
		exception(`Multiple potential matches for path: /amb/z/z\n  /amb/z/{b}\n  /amb/{a}/z`),
		"ambiguous")
	w.app.install("GET /f/{x", "GET /ok", "POST /ok/{y}")
	missing := exception("Invalid templated path - missing closing curly bracket: /f/{x")
	for _, tt := range []struct{ method, target, want string }{
		{"GET", "/app/f/1", missing},
		// exact paths still work
		{"GET", "/app/ok", "200 x-ms-ccf-transaction-id=2.1 /app/ok"},
		{"POST", "/app/ok/1", "200 x-ms-ccf-transaction-id=2.1 /app/ok/{y}"}, // and other verbs
		// the list of allowed verbs needs every template
		{"PUT", "/app/ok", missing},
	} {
		fixture.Equal(t, w.send(tt.method, tt.target, ""), tt.want, tt.method, tt.target)
	}
	w.app.install("BREW /x", "GET /ok")
	fixture.Equal(t, w.send("GET", "/app/ok", ""),
		exception("Unknown HTTP method 'BREW'"), "unknown verb")
	w.app.routes = NewRoutes("app", []Endpoint{{
		Verb: "GET", Path: "/p", Broken: errors.New("Unknown auth policy: nope"),
	}})
	fixture.Equal(t, w.send("GET", "/app/p", ""),
		exception("Unknown auth policy: nope"), "bad policy")
	w.app.err = errors.New("table")
	fixture.Equal(t, w.send("GET", "/app/p", ""), exception("table"), "bad table")
}

func TestTransactions(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	const id = " x-ms-ccf-transaction-id="
	for i, tt := range []struct{ method, target, want string }{
		{"POST", "/app/put", "200" + id + "2.1 true"},
		{"GET", "/app/get", "200" + id + "2.1 x"},
		{"POST", "/app/fail", "404 " + notFound + `"no"}}`},
		{"POST", "/app/plain", `500 {"error":{"code":"InternalError","message":"what went wrong"}}`},
		{"POST", "/app/dropped", "200 true"},
		{"POST", "/app/badresponse", `500 {"error":{"code":"InternalError","message":"response header \"x-a\" has a control character in its value"}}`},
		{"POST", "/app/sneaky", `500 {"error":{"code":"InternalError","message":"endpoint /app/sneaky is read-only but wrote"}}`},
		{"GET", "/app/get", "200" + id + "2.1 x"}, // none of those wrote
		{"POST", "/app/kept", "500" + id + `2.2 {"error":{"code":"InternalError","message":"kept"}}`},
		{"GET", "/app/get", "200" + id + "2.2 xx"},
		{"POST", "/app/callback", "500" + id + `2.3 {"error":{"code":"InternalError","message":"Failed to execute local commit handler func: callback"}}`},
		{"GET", "/app/get", "200" + id + "2.3 xxx"},
		{"GET", "/node/state", `200 {"ok":true}`}, // looks at no map
		{"GET", "/node/panic", `500 {"error":{"code":"InternalError","message":"Internal error."}}`},
		{"POST", "/app/claims", "200" + id + "2.4 true"},
	} {
		fixture.Equal(t, w.send(tt.method, tt.target, "x"), tt.want, i, tt.method, tt.target)
	}
	fixture.Equal(t, w.ledger.options.Claims, ledger.Digest{9}, "claims")
}

func TestConflicts(t *testing.T) {
	w := newWorld(t, nil)
	other := server.NewSession(w.session.Interface, "", nil)
	// between the read and the submit
	w.before = func() { w.callOn(other, "POST", "/app/put", "b") }
	fixture.Equal(t, w.send("POST", "/app/put", "a"), "200 x-ms-ccf-transaction-id=2.2 true",
		"a conflicting request")
	fixture.Equal(t, string(w.call("GET", "/app/get", "").Body),
		"ba", "the second run sees the first write")
	w.ledger.conflicts = maxAttempts - 1
	fixture.Equal(t, w.send("POST", "/app/put", "c"), "200 x-ms-ccf-transaction-id=2.3 true",
		"at the last attempt")
	w.ledger.conflicts = maxAttempts
	want := `503 retry-after=3 {"error":{"code":"TransactionCommitAttemptsExceedLimit","message":"Transaction continued to conflict after 30 attempts. Retry later."}}`
	fixture.Equal(t, w.send("POST", "/app/put", "d"), want, "one attempt too few")
	w.ledger.conflicts = 0
	for err, want := range map[error]string{
		refusal.ErrNotPrimary:      `503 {"error":{"code":"TransactionReplicationFailed","message":"Transaction failed to replicate."}}`,
		refusal.ErrTooManyPending:  `503 retry-after=1 {"error":{"code":"TooManyPendingTransactions","message":"Too many transactions pending commit on the service."}}`,
		errors.New("disk is full"): `500 {"error":{"code":"InternalError","message":"disk is full"}}`,
	} {
		w.ledger.refuse = err
		fixture.Equal(t, w.send("POST", "/app/put", "d"), want, err)
	}
}

func TestBackPressure(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.MaxUncommitted = 2 })
	for i := range 2 {
		if r := w.call("POST", "/app/put", "x"); r.Status != 200 {
			t.Fatalf("%d: %s", i, formatResponse(r))
		}
	}
	const full = `503 retry-after=1 {"error":{"code":"TooManyPendingTransactions","message":"Too many transactions pending commit on the service."}}`
	fixture.Equal(t, w.send("GET", "/app/get", ""), full)
	fixture.Equal(t, w.call("GET", "/gov/root", "").Status, 200, "members")
	fixture.Equal(t, w.call("GET", "/node/state", "").Status, 200, "exempt actor")
	w.ledger.commitAll()
	fixture.Equal(t, w.call("POST", "/app/put", "x").Status, 200, "after commit")
}

// An actor whose writes do not fit on the disks cannot write. Everything else goes on.
func TestFullDisks(t *testing.T) {
	var refused []string
	w := newWorld(t, func(c *Config) {
		c.DiskFull = func(actor string) bool {
			refused = append(refused, actor)
			return len(refused) == 2
		}
	})
	const full = `503 retry-after=10 {"error":{"code":"InsufficientStorage","message":"The disks of the service's nodes are nearly full. ` +
		`Nothing of this request was recorded: send it again when the operators have made room."}}`
	for i, want := range []string{
		"200 x-ms-ccf-transaction-id=2.1 true", full, "200 x-ms-ccf-transaction-id=2.2 true",
	} {
		fixture.Equal(t, w.send("POST", "/app/put", "x"), want, "write", i)
		if r := w.call("GET", "/app/get", ""); r.Status != 200 || len(r.Body) != (i+2)/2 {
			t.Errorf("the read after write %d: %s", i, formatResponse(r))
		}
	}
	fixture.Equal(t, strings.Join(refused, " "), "app app app", "asked for")
}

func TestMaxTransactionSize(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.MaxTransaction = 1000 })
	fixture.Contains(t, w.send("POST", "/app/put", strings.Repeat("x", 1000)), "413 ",
		`"TransactionTooLarge"`)
	fixture.Equal(t, w.send("POST", "/app/put", strings.Repeat("x", 800)),
		"200 x-ms-ccf-transaction-id=2.1 true", "the first entry")
}

func TestAuthentication(t *testing.T) {
	w := newWorld(t, nil)
	w.call("POST", "/app/put", "first") // the state needs an id
	w.app.install()
	const prefix = `{"error":{"code":"InvalidAuthenticationInfo","details":[`
	const a, b = `{"auth_policy":"a","code":"InvalidAuthenticationInfo","message":"first"}`,
		`{"auth_policy":"b","code":"InvalidAuthenticationInfo","message":"second"}`
	const suffix = `],"message":"Invalid authentication credentials."}}`
	for target, want := range map[string]string{
		"/app/auth":      "401 " + prefix + a + "," + b + suffix,
		"/app/challenge": "401 www-authenticate=A " + prefix + b + "," + a + suffix,
		"/app/second":    `200 x-ms-ccf-transaction-id=2.1 "b"`,
		// later policies are not tried
		"/app/broken": `500 {"error":{"code":"InternalError","message":"not decodable"}}`,
	} {
		fixture.Equal(t, w.send("GET", target, ""), want, target)
	}
}

func TestSessionConsistency(t *testing.T) {
	w := newWorld(t, nil)
	if r := w.call("GET", "/node/state", ""); r.Status != 200 {
		t.Fatal(formatResponse(r))
	}
	w.ledger.view = 3
	want := fmt.Sprintf(`500 close {"error":{"code":"SessionConsistencyLost","message":"Potential loss of session consistency on session %d. Started in view 2, now in view 3. Closing session."}}`, w.session.ID)
	fixture.Equal(t, w.send("GET", "/node/state", ""), want)
	fixture.Equal(t, w.sendOn(server.NewSession(w.session.Interface, "", nil), "GET", "/node/state",
		""), `200 {"ok":true}`, "a new session")
}

func TestInterfaceRules(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.Interfaces = map[string]*InterfaceRules{
			"restricted": {Accepted: []string{"/node/state", `/node/nodes/\{node_id\}`, "/app/js.*"}},
			"unsecured":  {Unsecured: true},
			"features":   {Features: []string{"SnapshotRead"}},
			"none":       {Features: []string{}},
			"unnamed":    {},
			"redir":      {ToPrimary: &Redirection{}, ToBackup: &Redirection{}},
			"static":     {ToPrimary: &Redirection{Static: "p.example:1"}, ToBackup: &Redirection{Static: "b.example:2"}},
			"named":      {ToPrimary: &Redirection{Interface: "other"}},
		}
	})
	on := func(iface, method, target string) string {
		t.Helper()
		return w.sendOn(server.NewSession(&server.Interface{Name: iface}, "", nil), method, target,
			"x")
	}
	check := func(got, want string) {
		t.Helper()
		if !strings.HasPrefix(got, want) || want == "503" && got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	check(on("restricted", "GET", "/node/state"), "200")
	check(on("restricted", "GET", "/node/nodes/abc"), "200")
	check(on("restricted", "GET", "/node/nodes/self"), "503")
	check(on("restricted", "GET", "/js/1"), "200")
	check(on("restricted", "GET", "/app/get"), "503")
	check(on("restricted", "GET", "/node/nope"), "404 {")
	check(on("restricted", "OPTIONS", "/node/null"), "204")
	check(on("unsecured", "GET", "/node/state"), "503")
	check(on("main", "GET", "/node/feature"), "404")
	check(on("features", "GET", "/node/feature"), "200")
	check(on("features", "GET", "/node/older"), "200")
	fixture.Equal(t, on("none", "GET", "/node/feature")+on("none", "GET", "/node/older"),
		"404404", "features that are off")
	check(on("unnamed", "GET", "/node/feature"),
		`404 {"error":{"code":"ResourceNotFound","message":"Unknown path: /feature."}}`)
	check(on("unnamed", "GET", "/node/older"), "200")

	check(on("redir", "POST", "/app/put"), "200")
	check(on("redir", "GET", "/app/backup"), `503 {"error":{"code":"BackupNotFound"`)
	check(on("static", "GET", "/backup?id=80"), "307 location=https://b.example:2/backup?id=80")
	w.ledger.backup = true
	check(on("redir", "GET", "/app/get"), "200")
	check(on("redir", "GET", "/app/backup"), "200")
	check(on("redir", "POST", "/app/put"),
		`503 {"error":{"code":"PrimaryNotFound","message":"Request should be redirected to primary, but receiving node does not know current primary address"}}`)
	w.primary = "primary:1"
	check(on("redir", "POST", "/app/put?x=%20"),
		"307 location=https://primary:1/redir/app/put?x=%20")
	check(on("named", "POST", "/app/put"), "307 location=https://primary:1/other/app/put")
	check(on("main", "POST", "/app/put"),
		`503 {"error":{"code":"InternalError","message":"RPC could not be forwarded to unknown primary."}}`)
	check(on("main", "GET", "/app/get"), "200")

	w.joined = false // a node that is not part of a service yet enforces no rules
	check(on("restricted", "GET", "/node/null"), "204")
	check(on("unsecured", "GET", "/node/state"), "200")

	if _, err := New(Config{
		Actors:     []Actor{{Name: "app"}},
		Interfaces: map[string]*InterfaceRules{"x": {Accepted: []string{"("}}},
	}); err == nil {
		t.Error("an invalid expression was taken")
	}
}

func TestWait(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.Receipts = fakeReceipts(func(id ledger.TxID, _ ReceiptFormat) ([]byte, error) {
			return []byte(`{"id":"` + id.String() + `"}`), nil
		})
	})
	w.app.install()
	got := w.send("POST", "/app/put", "a", headerWait, "committed;timeout=10ms")
	fixture.Equal(t, got,
		`504 x-ms-ccf-transaction-id=2.1 {"error":{"code":"CommitTimeout","message":"Transaction 2.1 did not commit within 10ms. It may still commit."}}`, "timeout")
	answered := make(chan string)
	go func() {
		answered <- w.send("POST", "/app/put", "b", headerWait, "committed+receipt")
	}()
	for w.ledger.Last().Seqno < 2 {
		select {
		case r := <-answered:
			t.Fatalf("answered before commit: %s", r)
		default:
		}
	}
	w.ledger.commitAll()
	fixture.Equal(t, <-answered,
		"200 x-concordat-receipt=eyJpZCI6IjIuMiJ9 x-ms-ccf-transaction-id=2.2 true",
		"committed+receipt")
	fixture.Equal(t, w.send("GET", "/app/get", "", headerWait, "committed"),
		"200 x-ms-ccf-transaction-id=2.2 ab", "a read of committed state")
	for _, value := range []string{
		"", "commit", "committed;", "committed;timeout=0s", "committed;timeout=61s",
		"committed;x=1", "committed+receipt;timeout=5",
	} {
		ok := value == "committed;"
		if r := w.call("GET", "/app/get", "", headerWait, value); (r.Status == 200) != ok ||
			!ok && r.Status != 400 {
			t.Errorf("%q: %s", value, formatResponse(r))
		}
	}
}

func TestWaitRolledBack(t *testing.T) {
	w := newWorld(t, nil)
	w.before = func() {}
	go func() {
		for w.ledger.Last().Seqno < 1 {
		}
		w.ledger.mu.Lock()
		w.ledger.view = 3
		close(w.ledger.changed)
		w.ledger.changed = make(chan struct{})
		w.ledger.mu.Unlock()
	}()
	got := w.send("POST", "/app/put", "a", headerWait, "committed")
	if !strings.HasPrefix(got, "503 x-ms-ccf-transaction-id=") ||
		!strings.Contains(got, "was rolled back") {
		t.Errorf("got %s", got)
	}
}

func TestNewRefuses(t *testing.T) {
	for _, actors := range [][]Actor{
		{{Name: "node"}},
		{{Name: "app", Endpoints: []Endpoint{{Verb: "GET", Path: "/{x"}}}},
		{{Name: "app", Endpoints: []Endpoint{{Verb: "BREW", Path: "/x"}}}},
	} {
		if _, err := New(Config{Actors: actors}); err == nil {
			t.Errorf("%+v was taken", actors)
		}
	}
}

// TestWhichCallersCountAsRegistered: a session is recognised when its caller is registered, here or
// at the primary. A policy that admits anybody does not count.
func TestWhichCallersCountAsRegistered(t *testing.T) {
	for _, tt := range []struct {
		policies []string
		want     bool
	}{
		{nil, false}, {[]string{"no_auth"}, false}, {[]string{"any_cert"}, false}, {[]string{"user_cert"}, true}, {[]string{"any_cert+user_cert"}, true},
	} {
		var auth []Policy
		for _, name := range tt.policies {
			auth = append(auth, fixedPolicy{name: name})
		}
		handler := func(c *Context) error { return c.JSON(c.Session.Recognised()) }
		add := func(c *Config) {
			c.Actors[0].Endpoints = append(c.Actors[0].Endpoints,
				Endpoint{Verb: "GET", Path: "/who", Mode: NoTx, Auth: auth, Handler: handler},
				Endpoint{Verb: "POST", Path: "/who", Auth: auth, Handler: handler})
		}
		here := newWorld(t, add)
		if got := here.send("GET", "/node/who", ""); got != fmt.Sprint("200 ", tt.want) ||
			here.session.Recognised() != tt.want {
			t.Errorf("%v: %s", tt.policies, got)
		}
		backup := newPair(t, add)
		backup.at = here
		s := backup.newSession()
		if got := backup.sendOn(s, "POST", "/node/who", ""); got != fmt.Sprint("200 ",
			tt.want) || s.Recognised() != tt.want {
			t.Errorf("%v, forwarded: %s", tt.policies, got)
		}
	}
}
