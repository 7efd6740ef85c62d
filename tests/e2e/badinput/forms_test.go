//go:build integration

package badinput

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const unchecked = "  unproven  "

func runTool(t *testing.T, args ...string) fixture.CommandResult {
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		return cli.Main(args, cli.Stdio{In: strings.NewReader(""), Out: out, Err: errs},
			func(string) string { return "" })
	})
}

func (e *auditFiles) verify(t *testing.T, text string, flags ...string) fixture.CommandResult {
	return runTool(t, append([]string{
		"receipt", "verify", fixture.Save(t, "saved", text), "--service-cert", e.cert,
	}, flags...)...)
}

// collectSentReceipts returns the headers and bodies in which writes get their receipts.
func collectSentReceipts(t *testing.T, r *testService) (sent []string) {
	for format, path := range map[string]string{"json": "receipt", "cose": "cose_receipt"} {
		reply := service.Send(t, r.HTTP("user0"), "POST", r.node.URL+"/app/log/blocking/public/"+path,
			http.Header{"X-Concordat-Wait": {"committed+receipt;format=" + format}},
			`{"id":1,"msg":"x"}`).Must(200)
		sent = append(sent, reply.Header.Get("x-concordat-receipt"), reply.Body)
	}
	return sent
}

func inUTF16(text string) string {
	b, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
	return string(b)
}

// asMember returns a receipt as the last member of a JSON object.
func asMember(receipt []byte) string {
	if receipt[0] == '{' {
		return fmt.Sprintf(`"receipt":%s}`, receipt)
	}
	return fmt.Sprintf(`"receipt":%q}`, base64.StdEncoding.EncodeToString(receipt))
}

// savedForms returns files with a receipt. The name of one that says more begins with "in".
func savedForms(receipt []byte) map[string]string {
	value, member := base64.RawURLEncoding.EncodeToString(receipt), asMember(receipt)
	header, ok := "X-Concordat-Receipt: "+value+"\r\n", "HTTP/1.1 200 OK\r\nDate: today\r\n"
	width := regexp.MustCompile(`(.{70})(\w)`)
	return map[string]string{
		"line end":            string(receipt) + "\r\n",
		"value":               value,
		"value of Windows":    inUTF16(value + "\r\n"),
		"quoted value":        "\ufeff \"" + value + "\"\n",
		"base64":              width.ReplaceAllString(base64.StdEncoding.EncodeToString(receipt), "$1\n$2"),
		"header":              header,
		"header of Windows":   inUTF16(header),
		"header of curl -v":   "< " + header,
		"broken header":       width.ReplaceAllString(header, "$1\n $2"),
		"headers":             ok + header + "\r\n",
		"in a redirection":    "HTTP/2 307\r\n\r\n" + ok + header + "\r\ntrue",
		"a response":          ok + "\r\n" + string(receipt),
		"in a body":           `{"paid":7,` + member,
		"in an app's own ids": `{"signature":"Bob","transaction_id":"INV-7",` + member,
		"in a large body":     `{"text":"` + strings.Repeat("x", 1<<20) + `",` + member,
		"in a model's answer": `{"outputs":[{"parameters":{"binary_data_size":3}}],` + member + "\x00\xff\n",
	}
}

func (e *auditFiles) receiptForms(t *testing.T) {
	audit := []string{"ledger", "verify", e.ledger, "--service-cert", e.cert}
	for _, text := range e.sent {
		e.verify(t, text, "--allow-unproven").Exits(0) // a body has the record's id
		audit = append(audit, "--receipt", fixture.Save(t, "sent", text))
	}
	large := savedForms(e.receipts["json"])["headers"] + strings.Repeat("x", 17<<20)
	audit = append(audit, "--receipt", fixture.Save(t, "large", large))
	runTool(t, audit...).Exits(0).Prints("receipts that are of this ledger: 5")
	for format, good := range e.receipts {
		forged := savedForms(bytes.Replace(good, []byte("ce:2."), []byte("ce:1."), 1))
		for name, text := range savedForms(good) {
			t.Run(format+" "+name, func(t *testing.T) {
				saysMore := strings.HasPrefix(name, "in ")
				fixture.Equal(t, e.verify(t, text).Code == 4, saysMore)
				out := e.verify(t, text, "--allow-unproven").Exits(0).
					Prints("the service committed transaction").Out
				fixture.Equal(t, strings.Contains(out, unchecked), saysMore, out)
				e.verify(t, forged[name], "--allow-unproven").Exits(4).PrintsOnly("")
			})
		}
	}
}

func (e *auditFiles) falseEnvelopes(t *testing.T) {
	json, cose := e.receipts["json"], e.receipts["cose"]
	for _, rest := range []string{
		asMember(json), asMember(cose), `"signature":1,` + asMember(json), string(json[1:]),
	} {
		e.verify(t, `{"paid":7,`+rest).Exits(4).PrintsStderr(`the member "paid"`)
		e.verify(t, `{"transactionId":"9.9",`+rest).Exits(4).PrintsStderr(`names "9.9"`)
		e.verify(t, `{"applicationClaims":[{"kind":"ClaimDigest","digest":{"protocol":"p","value":"00"}}],`+
			rest).Exits(4).PrintsStderr("application claims")
	}
}

func (e *auditFiles) malformedReceipts(t *testing.T) {
	json, cose := string(e.receipts["json"]), string(e.receipts["cose"])
	header := savedForms([]byte(cose))["header"]
	for text, cause := range map[string]string{
		" \n":                               "it is empty",
		json + json:                         "as JSON it fails",
		"[" + json + "]":                    "no object",
		cose[:100]:                          "the whole response",
		inUTF16(cose):                       "saved as text",
		header + header:                     "2 headers",
		header[:100] + "…":                  "cut short",
		"HTTP/1.1 202 Accepted\r\n\r\n":     "202 Accepted",
		`{"error":{"code":"NotFound"}}`:     `error "NotFound"`,
		`{"state":"Loading"}`:               "no receipt yet",
		`{"receipt":"No. 7"}`:               "not COSE in base64",
		"\xa1\x66Status\x67running":         "running operation",
		"\xd2\x84\x41\xa0\xa0\x41x\x41\x00": "statement without a receipt",
	} {
		e.verify(t, text).Exits(2).PrintsStderr(cause).PrintsOnly("")
	}
	e.verify(t, strings.ReplaceAll(json, `\n`, " ")).Exits(2).PrintsStderr("malformed receipt: cert")
}

// malformedFiles gives a file that is something else to each command that verifies.
func (e *auditFiles) malformedFiles(t *testing.T) {
	files := map[string]string{
		"LEDGER": e.ledger, "CERT": e.cert, "RECEIPT": fixture.Save(t, "r", e.receipts["json"]),
	}
	for _, text := range []string{"believe me", `{"believe":"me"}`} {
		files["BAD"] = fixture.Save(t, "malformed", text)
		for line, cause := range map[string]string{
			"receipt verify RECEIPT --service-cert BAD":                  "the service's certificate",
			"receipt verify RECEIPT --require majority --anchors BAD":    files["BAD"],
			"receipt anchors BAD":                                        files["BAD"],
			"ledger verify LEDGER --service-cert CERT --receipt BAD":     "malformed receipt",
			"ledger verify LEDGER --service-cert BAD":                    files["BAD"],
			"ledger verify LEDGER --untrusted --recovery-key BAD":        files["BAD"],
			"ledger show LEDGER --governance --service-cert BAD":         files["BAD"],
			"snapshot verify RECEIPT --service-cert BAD":                 files["BAD"],
			"recover plan LEDGER --service-cert BAD":                     files["BAD"],
			"roots verify BAD --service-cert CERT":                       files["BAD"],
			"model replay BAD BAD BAD":                                   files["BAD"],
			"attest verify " + e.url + " --pin BAD":                      "--pin: ",
			"attest verify " + e.url + " --service-cert BAD":             "--service-cert: ",
			"attest check --format sgx --evidence BAD":                   "--collateral lacks the TCB info",
			"attest check --format uvm --evidence BAD":                   "--evidence: ",
			"attest check --format virtual --evidence BAD":               "--evidence: ",
			"attest check --format maa --evidence BAD --issuer " + e.url: "three parts",
		} {
			args := strings.Fields(line)
			for i, arg := range args {
				if file, ok := files[arg]; ok {
					args[i] = file
				}
			}
			runTool(t, args...).Exits(2).PrintsStderr(cause).PrintsOnly("")
		}
	}
}
