//go:build integration

package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// hidden returns a step that a test adds to a page.
func hidden(script string) string { return "\n<!-- test:" + script + "\n-->\n" }

// runBefore adds a step to a page, in front of a heading.
func runBefore(t *testing.T, page manual.Page, heading, script string) manual.Page {
	t.Helper()
	fixture.Contains(t, page.Text, "\n"+heading+"\n")
	return page.Replace("\n"+heading+"\n", hidden(script)+"\n"+heading+"\n")
}

// codeBlocks returns a page's blocks in one language.
func codeBlocks(page manual.Page, language string) (blocks []string) {
	pattern := regexp.MustCompile("(?s)```" + language + "\n(.*?)```")
	for _, m := range pattern.FindAllStringSubmatch(page.Text, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// deploySection is the part of APPS.md that needs something other than its sandbox.
const deploySection = "## Deploy to a service"

// devLoop breaks the app and fixes it, while dev watches.
const devLoop = `
cp src/notes.js good.js
echo 'export function broken( {' >> src/notes.js
shows plain "is refused; the old one still answers"
concordat call /app/notes/1 --as user0
echo 'export function put(r) {
  ccf.kv.notes.clear(); console.log("saving", r.params.id); JSON.parse("a");
}
export function get() {}' > src/notes.js
shows plain "notes.js: deployed in"
concordat call /app/notes/1 --as user0 -X PUT || echo "exit $?"
shows plain " 500 "
cat $terminals/plain.log
concordat dev --inspect $(sed -n 's/.* 500 .*transaction \([0-9.]*\),.*/\1/p' $terminals/plain.log)
mv good.js src/notes.js`

// refusedTokens continues TOKENS.md with tokens that the app or the node must refuse.
const refusedTokens = `
with_token https://issuer.example other 600
with_token https://issuer.example notes -600
with_token https://other.example notes 600`

// addExamples returns lines that add the page's endpoints and functions to the app.
func addExamples(page manual.Page) string {
	endpoints := strings.Join(codeBlocks(page, "json"), ",")
	return fmt.Sprintf(`
cat >> src/notes.js <<'END'
%sEND
jq '.endpoints += {%s}' app.json > more.json && mv more.json app.json
await sh -c 'concordat call /app/api | grep whoami'`, strings.Join(codeBlocks(page, "js"), ""), endpoints)
}

// readAppsPage returns APPS.md. Without -npm its app is the same one in JavaScript, which needs no
// build.
func readAppsPage(t *testing.T) manual.Page {
	page := manual.Read(t, "APPS.md")
	if *withNPM {
		return page
	}
	return page.Replace(" --typescript\n", "\n", "npm install\n", "")
}

// CALLERS.md continues in the sandbox of APPS.md.
func TestAppsManual(t *testing.T) {
	t.Parallel()
	page := readAppsPage(t)
	page = page.Replace(page.Section(t, deploySection).Text, "")
	page.Text += manual.Read(t, "CALLERS.md").Text + hidden("stop dev")
	expectInOrder(t, runPage(t, fakeCheckout(t), page), "same: it wrote", `{"text":"paid","author":"`)
}

// repeatedStatement retries a write of the page's endpoint, which declares an idempotency key.
const repeatedStatement = `
concordat call /app/statements/1 --as user0 -X PUT -d "I owe Bob 5" -H 'Idempotency-Key: 7f3a91'
concordat call /app/statements/1 --as user0 -X PUT -d "I owe Bob 5" -H 'Idempotency-Key: 7f3a91' -i`

// TOKENS.md continues in the sandbox of ENDPOINTS.md.
func TestEndpointsManual(t *testing.T) {
	t.Parallel()
	page := manual.Read(t, "ENDPOINTS.md")
	page.Text += manual.Read(t, "TOKENS.md").Text + hidden(refusedTokens+"\nstop plain")
	page = runBefore(t, page, "## Request and response", devLoop+addExamples(page))
	page = runBefore(t, page, "## History", repeatedStatement+`
cose="/app/receipt?format=cose&transaction_id=$TX"
concordat call $cose --wait > /dev/null
curl -sf --cacert workspace/sandbox_common/ca_cert.pem -o receipt.cose "https://127.0.0.1:8000$cose"
concordat receipt verify receipt.cose --transaction $TX --service-cert workspace/sandbox_common/ca_cert.pem`)
	expectInOrder(t, runPage(t, fakeCheckout(t), page),
		`{"text":"pay the rent","author":"`, "Exception thrown while executing", "exit 1",
		"does not compile: SyntaxError", "saving 1", "SyntaxError: ", "at put (",
		" 500   PUT /app/notes/1: transaction ", "answer    500", "same: it wrote",
		"Idempotent-Replayed: true", "receipt.cose is valid",
		`{"name":"alice"} 200`, "JWT is for no audience", "token's Expiration Time (exp) claim",
		"failed issuer constraint validation https://issuer.example")
}

// The page runs the sample's own tests too.
func TestInvoiceSampleManual(t *testing.T) {
	t.Parallel()
	page := manual.Read(t, "INVOICES.md")
	source := string(fixture.File(t, fixture.Root(t), "js-apps/invoices/src/main.js"))
	for line := range strings.Lines(strings.Join(codeBlocks(page, "js"), "")) {
		fixture.Contains(t, source, line)
	}
	page = runBefore(t, page, "## Revoke a certificate", `
concordat receipt verify event.json --service-cert $CA --output json |
  jq -e '.answer == null and .event.claims.to == "org:north" and .event.value.type == "duplicate"'`)
	expectInOrder(t, runPage(t, fakeCheckout(t), page),
		"409 DuplicateInvoice", "free.json is valid", "refused.json is valid",
		"event.json is valid", "is revoked")
}

// writeExample stands for the reader, who saves the page's blocks as the app.
const writeExample = `
cat > market/src/main.js <<'END'
%sEND
shows market "main.js: deployed in"`

func TestLibraryManual(t *testing.T) {
	t.Parallel()
	page := manual.Read(t, "LIBRARY.md")
	app := strings.Join(codeBlocks(page, "js"), "")
	page = page.Replace("<!-- test: write_example -->", hidden(fmt.Sprintf(writeExample, app)))
	page = page.Replace("<!-- warns: the app", "<!-- warns: it would misread stored data -->\n"+
		"<!-- warns: must be filled -->\n<!-- warns: the app")
	upgrades := strings.TrimSpace(codeBlocks(page, "jsonc")[0])
	page = runBefore(t, page, "## Change a schema", `
concordat call /app/offers/3 --as user0 -X PUT -d '{"title": "A desk", "price": 7}'
sed -i 's/title, price }, {/title, cents: price }, {/; s/\["price"\]/["cents"]/
  s/offer.price/offer.cents/' market/src/main.js
shows market "offers.price is gone"
sed -i 's/^  key: \["id"\],$/& `+upgrades+`,/' market/src/main.js
await sh -c 'concordat call /app/offers --as user1 | grep 700'
concordat call /app/offers --as user1`)
	expectInOrder(t, runPage(t, fakeCheckout(t), page), `{"title":"A desk","price":700}`)
}

func readCleanRoomPage(t *testing.T) manual.Page {
	return manual.Read(t, "../js-apps/clean-room/README.md")
}

func TestCleanRoomManual(t *testing.T) {
	t.Parallel()
	page := readCleanRoomPage(t)
	steps := page.Steps()
	const ask = "```sh\nconcordat call /app/overlaps"
	var repeated string // as the page's text says
	for _, name := range []string{"south", "west"} {
		repeated += "```sh\n" + strings.ReplaceAll(steps[2].Script, "north", name) + steps[3].Script + "```\n\n"
	}
	runPage(t, fakeCheckout(t), page.Replace(ask, repeated+ask))
}

// Three lists of 100,000 ids are loaded by the lines of the sample's README.
func TestCleanRoomLoadsLongLists(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{App: "js-apps/clean-room"})
	readme := readCleanRoomPage(t)
	ledgerBytes := func() (size int) {
		for _, e := range service.Ledger(s, filepath.Join(s.Leader().Dir, "ledger")) {
			size += len(e.Raw)
		}
		return size
	}
	const ids = 100_000
	before, dir := ledgerBytes(), t.TempDir()
	env := "PATH=" + filepath.Join(fakeCheckout(t), "bin") + ":" + os.Getenv("PATH")
	fixture.Write(t, filepath.Join(dir, "service.pem"), s.Cert())
	caller := "CALLER=--url " + s.Leader().URL + " --service-cert service.pem --cert a.pem --key a.key"
	for i, name := range []string{"north", "south", "west"} {
		root := pki.CA(s, name, nil)
		s.Pass(service.Action{
			Name: "set_organisation_authority", Args: service.Args{"name": name, "certs": string(root.PEM)},
		})
		pair := pki.Client(s, "upload", root).TLS()
		key := fixture.Must(x509.MarshalPKCS8PrivateKey(pair.PrivateKey))(t)
		for file, block := range map[string]*pem.Block{
			"a.pem": {Type: "CERTIFICATE", Bytes: pair.Certificate[0]},
			"a.key": {Type: "PRIVATE KEY", Bytes: key},
		} {
			fixture.Write(t, filepath.Join(dir, file), pem.EncodeToMemory(block))
		}
		runScript(t, dir, fmt.Sprintf("set -e; seq -f %%032.0f %d %d > ids.txt\n%s",
			i*ids/4+1, i*ids/4+ids, readme.Steps()[3].Script), env, caller)
	}
	fixture.Contains(t, runScript(t, dir, "concordat call /app/overlaps $CALLER", env, caller),
		`[{"party":"org:north","hundreds":500},{"party":"org:south","hundreds":750}]`)
	ratio := float64(ledgerBytes()-before) / (3 * ids * 32)
	t.Logf("%.2f bytes of ledger for a byte of an id", ratio)
	fixture.Equal(t, ratio > 1 && ratio <= 1.2, true, ratio)
}

// The service is the one that DEPLOY.md founds.
func TestAppsManualOnAFoundedService(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	dir := filepath.Dir(list[0].Dir)
	whole := readAppsPage(t)
	page := whole.Section(t, deploySection).Replace("127.0.0.1:8000", list[0].Address)
	for _, name := range []string{"alice", "bob", "dave"} {
		page = page.Replace("# "+name+"\n", fmt.Sprintf("cd %q\n", filepath.Join(dir, name)))
	}
	shell := manual.NewShell(t, dir, "XDG_CONFIG_HOME="+t.TempDir(),
		"PATH="+filepath.Join(fakeCheckout(t), "bin")+":"+os.Getenv("PATH"))
	shell.Run(whole.Section(t, "## Create an app"))
	shell.Exec("cd ..")
	expectInOrder(t, shell.Run(page), "Notes 1.0", "app.put(", "Accepted", "Accepted")
}

func TestGoAppsManual(t *testing.T) {
	t.Parallel()
	page := manual.Read(t, "GO.md").Replace(
		"go get\n", "go get\n"+useConfinedEngine(t),
		"bin/notes dev\n", "bin/notes dev --models ../js-apps/loans/models\n",
		"<!-- test: stop go -->", hidden(`
bin/notes call /app/notes/2 --as user0 -X PUT --data '{"txt":"pay"}' || echo "exit $?"
bin/notes call /app/api
TX=$(bin/notes receipt verify proof.json --output json \
  --service-cert workspace/sandbox_common/ca_cert.pem | jq -r .transaction_id)
bin/notes call /app/past/1 --as user0 -H "x-ms-ccf-transaction-id: $TX" --wait
bin/notes model list --service-cert workspace/sandbox_common/service_cert.pem
stop go`))
	expectInOrder(t, runPage(t, fakeCheckout(t), page),
		"Wrote the folder notes", "proof.json is valid", "the node's program",
		"key 'text' is missing", "exit 1",
		`Notes that nobody can take back`, `{"text":"pay the rent","author":"`, "loan-risk")
}
