//go:build integration

// Package disclosure tests what the reader of a grant gets, and what it does not.
package disclosure

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// Each call of the app writes rows to a table, and one to a table that is never disclosed.
const (
	metadata = `{"endpoints": {"/{table}/{prefix}/{count}": {"post": {"js_module": "m.js",
		"js_function": "fill", "mode": "readwrite", "authn_policies": []}}}}`
	module = `export function fill({params}) {
		const table = ccf.kv[params.table];
		for (let i = 0; i < Number(params.count); i++) {
			table.set(ccf.strToBuf(params.prefix + i), ccf.strToBuf('{"amount":' + i + ',"note":"=1+1"}'));
		}
		ccf.kv.hidden.set(ccf.strToBuf("hidden key"), ccf.strToBuf("hidden value"));
		return {};
	}`
)

func fill(s *service.Service, table, prefix string, count int) ledger.TxID {
	s.Helper()
	c := s.Client(s.Leader())
	defer c.Close()
	return fixture.Must(service.SendCommitted(s.Context(), c, "POST",
		fmt.Sprintf("/app/%s/%s/%d", table, prefix, count), ""))(s)
}

// run runs a command in this process.
func run(t testing.TB, args ...string) fixture.CommandResult {
	t.Helper()
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		return cli.Main(args, cli.Stdio{Out: out, Err: errs}, func(string) string { return "" })
	})
}

// awaitNextSecond returns a time between all signatures so far and all later ones.
func awaitNextSecond() string {
	next := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(next))
	return next.UTC().Format(time.RFC3339)
}

const longAgo, farAhead = "2000-01-01T00:00:00Z", "2200-01-01T00:00:00Z"

// reader is neither a user nor a member.
type reader struct {
	testing.TB
	dir              string
	url, serviceCert string
}

func newReader(t testing.TB, url, serviceCert string) *reader {
	r := &reader{t, t.TempDir(), url, serviceCert}
	run(t, "keygen", "--name", "reader", "--dir", r.dir).Exits(0)
	return r
}

func (r *reader) file(name string) string { return filepath.Join(r.dir, name) }

func (r *reader) grant(from, to, expires string, tables ...string) service.Action {
	return service.Action{Name: "set_disclosure", Args: service.Args{
		"name": "audit", "reader": string(fixture.File(r, r.file("reader_cert.pem"))),
		"tables": tables, "from": from, "to": to, "expires": expires,
	}}
}

func (r *reader) fetchArgs(folder string, flags ...string) []string {
	return append([]string{
		"disclosure", "fetch", r.file(folder), "--grant", "audit", "--table", "records",
		"--cert", r.file("reader_cert.pem"), "--key", r.file("reader_privk.pem"),
		"--url", r.url, "--service-cert", r.serviceCert, "--out", r.file(folder + ".jsonl"),
	}, flags...)
}

func (r *reader) fetch(folder string, flags ...string) fixture.CommandResult {
	r.Helper()
	return run(r, r.fetchArgs(folder, flags...)...)
}

// offline runs verify or prove.
func (r *reader) offline(command, name string, flags ...string) fixture.CommandResult {
	r.Helper()
	return run(r, slices.Concat(
		[]string{"disclosure", command, r.file(name), "--service-cert", r.serviceCert}, flags)...)
}

// records returns what fetch wrote for a folder.
func (r *reader) records(folder string) (list []disclosed.Record) {
	for line := range bytes.Lines(fixture.File(r, r.file(folder+".jsonl"))) {
		var record disclosed.Record
		fixture.Decode(r, line, &record)
		list = append(list, record)
	}
	return list
}

func (r *reader) expectNoFile(name string) {
	r.Helper()
	fixture.Equal(r, len(fixture.Must(filepath.Glob(r.file(name)))(r)), 0, name)
}
