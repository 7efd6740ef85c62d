//go:build integration

package libraries

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// language says how to run a source text beside an installed library, whose folder is $LIB.
type language struct {
	fence, file, command string
	generator            string // in the developer's page
}

func (l language) findExample(page manual.Page) string {
	return regexp.MustCompile("(?s)```" + l.fence + "\n(.*?)```").FindStringSubmatch(page.Text)[1]
}

// languageOf has the language of one program of each library.
var languageOf = map[string]language{
	"python": {"python", "main.py", "$LIB/venv/bin/python -I -X utf8 $LIB/example/main.py", "python"},
	"node":   {"ts", "main.mjs", "node $LIB/example/main.mjs", "typescript"},
	"go":     {"go", "main.go", "go build -C $LIB/example -ldflags=-s && $LIB/example/example", ""},
}

// boilerplate matches the parts of an example that are not its call: imports and empty lines, and
// in Go all but the body of writeNote.
var boilerplate = regexp.MustCompile(
	`(?m)\Apackage (?s:.*)^func writeNote.*\n|^}\n\nfunc must(?s:.*)|^(import .*)?\n`)

// devShell is a shell in the folder with the keys of a running sandbox.
type devShell struct {
	*manual.Shell
	url string
}

// startDev runs a command that makes an app, and then `concordat dev` with some arguments.
func startDev(t *testing.T, makeApp, args string) devShell {
	address := orgs.New(t, "dev")[0].Address
	_, port, _ := strings.Cut(address, ":")
	s := devShell{manual.NewShell(t, t.TempDir(), "XDG_CONFIG_HOME="+t.TempDir()), "https://" + address}
	s.Exec("ln -s " + service.Binary(t) + " concordat; export PATH=$PWD:$PATH; " + makeApp)
	s.Run(manual.Page{Text: "\n```sh terminal=dev\nconcordat dev " + args + " --http-port " + port +
		"\n```\n\n```text\nServing at " + s.url + "\n```\n"})
	s.Exec("cd workspace/sandbox_common; export CONCORDAT_URL=" + s.url)
	return s
}

func (s devShell) runSource(t *testing.T, p *program, source string) string {
	l := languageOf[p.name]
	s.Exec("LIB=" + p.dir + "; mkdir -p $LIB/example")
	fixture.Write(t, filepath.Join(p.dir, "example", l.file), source)
	return s.Exec(l.command)
}

// runManual runs the examples of CLIENTS.md.
func runManual(t *testing.T, programs []*program) {
	s := startDev(t, "concordat app new app", "app")
	page := manual.Read(t, "CLIENTS.md").Replace("https://127.0.0.1:8000", s.url)
	for _, p := range programs {
		l, ok := languageOf[p.name]
		if !ok {
			continue
		}
		source := l.findExample(page)
		code := boilerplate.ReplaceAllString(source, "")
		fixture.Equal(t, strings.Count(code, "\n") <= 5, true, "five lines", code)
		fixture.Contains(t, s.runSource(t, p, source), "204 2.")
	}
	s.Exec("stop dev")
}

// The repository that CLIENTS.md names is a clone on this machine.
func TestGoClientFromAnEmptyModule(t *testing.T) {
	s := startDev(t, "concordat app new notes; cd notes", ".")
	s.Exec(fmt.Sprintf(`cd ../../..
git clone --quiet --bare %q served.git
git -C served.git branch --force main HEAD
export GOPRIVATE=git.example GIT_SSH_COMMAND=false GIT_CONFIG_COUNT=1
export GIT_CONFIG_KEY_0=url.file://$PWD/served.insteadOf
export GIT_CONFIG_VALUE_0=https://git.example/acme/concordat`, fixture.Root(t)))
	revision := strings.TrimSpace(s.Exec("git -C served.git rev-parse main"))
	page := manual.Read(t, "CLIENTS.md").Section(t, "## Go").
		Replace("https://127.0.0.1:8000", s.url, "REVISION", revision)
	source := languageOf["go"].findExample(page)
	page = page.Replace("```go\n"+source+"```", "<!-- test: cat > main.go <<'GO'\n"+source+"GO\n-->")
	fixture.Contains(t, s.Run(page), "204 2.")
	s.Exec("stop dev")
}

// runTutorial puts the tutorial's transfer into the examples of CLIENTS.md.
func runTutorial(t *testing.T, programs []*program) {
	s := startDev(t, "true", "--users 2")
	tutorial := manual.Read(t, "TUTORIAL.md")
	s.Run(tutorial.Section(t, "## Send a request"))
	call := regexp.MustCompile(`(?s)concordat call (\S+) .*?--data '(.*?)'`).
		FindStringSubmatch(tutorial.Section(t, "## Verify a receipt").Text)
	payee, _ := pem.Decode([]byte(s.Exec("cat user1_cert.pem")))
	body := strings.ReplaceAll(call[2], "{user1}", fmt.Sprintf("%x", sha256.Sum256(payee.Bytes)))
	page := manual.Read(t, "CLIENTS.md").Replace("https://127.0.0.1:8000", s.url)
	balance := 100
	for _, p := range programs {
		l, ok := languageOf[p.name]
		if !ok {
			continue
		}
		transfer := fmt.Sprintf(`"POST", %q, %q`, call[1], strings.ReplaceAll(body, "rent-1", p.name))
		source := regexp.MustCompile(`"PUT", .*}`).ReplaceAllLiteralString(l.findExample(page), transfer)
		fixture.Contains(t, s.runSource(t, p, source), "201 2.")
		balance -= 30
		fixture.Contains(t, s.Exec("concordat call /app/balance/main --as user0"),
			fmt.Sprint(`"balance":`, balance))
	}
	s.Exec("stop dev")
}

// runDevPrograms runs what the developer's page offers, with texts that are hard to quote.
func runDevPrograms(t *testing.T, programs []*program) {
	const plain = "\"'); \\n \\ ${a} {b} `c` \"\"\""
	const text = plain + "\n\u202e\u2028é😀."
	s := startDev(t, "cp -r "+fixture.Root(t)+"/tests/libraries/testdata/echo app", "app")
	module := fixture.File(t, fixture.Root(t), "node/tools/develop/dev/web/programs.js")
	for _, p := range programs {
		generator := languageOf[p.name].generator
		if generator == "" {
			continue
		}
		for request, want := range map[string]string{
			`method: "GET", headers: {"X-Note": body}`:                                      plain,
			`method: "POST", caller: "user0", headers: {}`:                                  text,
			`method: "PUT", caller: "user0", sign: true, headers: {"Idempotency-Key": "k"}`: text,
		} {
			script := fmt.Sprintf(`%s const body = %s;
				console.log(%s({url: %q, credentials: "."}, {path: "/app/echo", body, %s}, "readwrite"))`,
				module, fixture.Encode(t, want), generator, s.url, request)
			source := s.Exec("node " + fixture.Save(t, "generate.mjs", script))
			fixture.Equal(t, strings.ContainsAny(source, "\u202e\u2028"), false, source)
			fixture.Contains(t, s.runSource(t, p, source), "200 "+want)
		}
	}
	s.Exec("stop dev")
}
