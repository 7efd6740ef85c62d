//go:build integration

package disclosure

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/ledger/proof"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func runAsMember(s *service.Service, args ...string) fixture.CommandResult {
	s.Helper()
	return run(s, slices.Concat(args, []string{
		"--url", s.Leader().URL, "--service-cert", s.File("service_cert.pem"),
		"--member-cert", s.File("member0_cert.pem"), "--member-key", s.File("member0_privk.pem"),
	})...)
}

func countReads(s *service.Service) (reads int) {
	for _, e := range service.Ledger(s, filepath.Join(s.Leader().Dir, "ledger")) {
		if e.Public.Writes.Only(tables.DisclosureReadsTable) != nil {
			reads++
		}
	}
	return reads
}

func TestOneTableForOnePeriod(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 3, App: service.WriteApp(t, metadata, module), ElectionTimeout: 4 * time.Second,
	})
	backups := s.Backups()
	r := newReader(t, backups[0].URL+","+backups[1].URL, s.File("service_cert.pem"))
	before, from := fill(s, "records", "hidden-before", 1), awaitNextSecond()
	inside := fill(s, "records", "a", 8000)
	fill(s, "records", "b", 8000)
	to, after := awaitNextSecond(), fill(s, "records", "hidden-after", 1)
	s.Pass(r.grant(from, to, farAhead, "records", "second"))

	r.fetch("pages").Exits(0).Prints("16000 rows of records, and none is missing\n").
		PrintsStderr("rows, at seqno")
	all, keys := r.records("pages"), map[string]bool{}
	for _, record := range all {
		keys[record.Key] = true
		fixture.Equal(t, string(record.Fields["amount"]), record.Key[1:])
	}
	fixture.Equal(t, len(keys), 16000)
	pages := fixture.Must(filepath.Glob(r.file("pages/*")))(t)
	service.Wait(t, "each read is on the ledger", func() bool { return countReads(s) >= len(pages) })
	for _, name := range pages {
		body := fixture.Must(proof.Parse(fixture.File(t, name)))(t).Response
		for _, text := range []string{"hidden", base64.StdEncoding.EncodeToString([]byte("hidden"))} {
			fixture.Equal(t, bytes.Contains(body, []byte(text)), false, name)
		}
	}

	// The fetch broke off inside a transaction, and then the primary died.
	for _, name := range pages[len(pages)-2:] {
		fixture.Check(t, os.Remove(name))
	}
	r.offline("verify", "pages", "--out", r.file("short.csv")).Exits(4).PrintsStderr("fetch the rest")
	r.expectNoFile("short.csv")
	s.Kill(s.Leader())
	r.fetch("pages").Exits(0).PrintsStderr("resuming at row")
	fixture.DeepEqual(t, r.records("pages"), all)
	r.fetch("pages", "--table", "second").Exits(2).PrintsStderr("name a new folder")
	r.fetch("empty", "--table", "second").Exits(0).Prints("0 rows").PrintsStderr("spells")
	s.Stop()

	r.offline("verify", "pages", "--out", r.file("all.csv"), "--output", "json").Exits(0).
		Prints(`"complete"`)
	fixture.Contains(t, fixture.File(t, r.file("all.csv")), `"value_amount"`, `,7999,"'=1+1"`)
	prove := func(flags ...string) fixture.CommandResult {
		return r.offline("prove", "pages", append(flags, "--out", r.file("row.json"))...)
	}
	prove("--transaction", before.String()).Exits(4).PrintsStderr("outside their period")
	prove("--transaction", fmt.Sprint(after.Seqno)).Exits(4).PrintsStderr("outside their period")
	prove("--transaction", inside.String()).Exits(2).PrintsStderr("several rows fit")
	r.expectNoFile("row.json")
	prove("--transaction", inside.String(), "--row", "a77").Exits(0)
	r.offline("verify", "row.json").Exits(0).Prints("proven", inside.String(), `a77 = {"amount":77,`)
	fixture.Equal(t, bytes.Count(fixture.File(t, r.file("row.json")), []byte(`\"key\"`)), 1)
	for _, name := range []string{"pages", "row.json"} {
		r.offline("verify", name, "--service-cert", r.file("reader_cert.pem")).Exits(4)
	}
	fixture.Write(t, r.file("pages/page-00000002 (1).json"), fixture.File(t, pages[1]))
	r.offline("verify", "pages").Exits(4).PrintsStderr("repeated")
}

// The service begins with a constitution that lacks the actions, as those of earlier releases do.
func TestMembersBeginAndEndAGrant(t *testing.T) {
	t.Parallel()
	older := constitution.Join(append(constitution.Files()[:4], constitution.Virtual()))
	s := service.Start(t, service.Options{
		Nodes: 1, App: service.WriteApp(t, metadata, module), Constitution: []string{older},
	})
	r := newReader(t, s.Leader().URL, s.File("service_cert.pem"))
	fill(s, "records", "a", 2)
	disclose := func(flags string) fixture.CommandResult {
		return runAsMember(s, append([]string{
			"gov", "disclose", "--name", "audit", "--reader", r.file("reader_cert.pem"),
			"--table", "records", "--from", "2020-02",
		}, strings.Fields(flags)...)...)
	}
	const terms = "--to 2199-12 --expires 30d "
	disclose(terms).Fails().PrintsStderr("gov constitution --upgrade")
	s.Pass(service.Action{Name: "set_constitution", Args: service.Args{
		"constitution": fixture.Must(constitutions.Upgrade(older, false))(t).Text,
	}})
	disclose("--expires 30d").Exits(2).PrintsStderr("--to is missing")
	disclose("--to 2020-01-31 --expires 30d").Exits(2).PrintsStderr("must end after it begins")
	disclose(terms + "--table ccf.internal.concordat.jobs").Exits(2).PrintsStderr("framework")
	disclose(terms+"--dry-run").Exits(0).
		PrintsStderr("read every key and value", `["records"]`, "2020-02-01T00:00:00Z", farAhead)
	r.fetch("refused").Exits(4).PrintsStderr("no grant")

	disclose(terms + "--vote").Exits(4).PrintsStderr("--accept TablesDisclosed")
	disclose(terms + "--vote --accept TablesDisclosed").Exits(0).Prints("Accepted")
	r.fetch("refused", "--table", "hidden").Exits(4).PrintsStderr("does not name the table")
	r.fetch("refused", "--cert", s.File("member0_cert.pem"), "--key", s.File("member0_privk.pem")).
		Exits(4).PrintsStderr("The grant is for the certificate")
	r.fetch("refused", "--out", "rows.xlsx").Exits(2).PrintsStderr(".csv or .jsonl")
	fixture.Equal(t, countReads(s), 0)
	r.fetch("pages").Exits(0).Prints("2 rows", "so far", "NOT ended")
	fill(s, "records", "b", 1)
	r.fetch("pages").Exits(0).Prints("3 rows")

	// A period and a grant end while the service is idle.
	soon := time.Now().Add(10 * time.Second).Truncate(time.Second)
	expiring := r.grant(longAgo, farAhead, soon.Format(time.RFC3339), "records")
	expiring.Args.(service.Args)["name"] = "brief"
	s.Pass(expiring, r.grant(longAgo, soon.Format(time.RFC3339), farAhead, "records"))
	time.Sleep(time.Until(soon))
	r.fetch("refused", "--grant", "brief").Exits(4).PrintsStderr("the grant expired at")
	r.fetch("ended").Exits(0).Prints("3 rows of records, and none is missing\n")
	r.fetch("pages").Exits(4).PrintsStderr("another grant, table or period")

	runAsMember(s, "gov", "new", "remove_disclosure", "--name", "audit", "--vote").Exits(0)
	r.fetch("refused").Exits(4).PrintsStderr("members have ended it")
	r.expectNoFile("refused.jsonl")
	r.offline("verify", "ended").Exits(0)
	run(t, "ledger", "show", filepath.Join(s.Leader().Dir, "ledger"), "--governance").Exits(0).
		Prints("the grant audit lets reader", "the grant audit ends")
}

func TestRequestsThatNoCommandSends(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 2, App: service.WriteApp(t, metadata, module),
		ElectionTimeout: time.Minute})
	outside, from := fill(s, "records", "hidden", 3), awaitNextSecond()
	s.Pass(service.Action{Name: "set_disclosure", Args: service.Args{
		"name": "audit", "reader": string(s.Read("user0_cert.pem")), "tables": []string{"records"},
		"from": from, "to": farAhead, "expires": farAhead,
	}})
	primary := s.Leader()
	url := primary.URL + "/gov/disclosures"
	service.Send(t, s.HTTP(""), "GET", url, nil, "").Must(200).
		Contains(`"name":"audit"`, service.CertID(t, s.Read("user0_cert.pem")))
	post := func(who, members string) *service.Reply {
		return service.Send(t, s.HTTP(who), "POST", url+"/audit/pages", nil,
			`{"table":"records",`+members+`}`)
	}
	post("", `"start":{"seqno":1}`).Must(401)
	for _, members := range []string{
		`"start":{}`, `"start":{"seqno":-1}`, `"start":{"seqno":18446744073709551615}`, `"start"`,
		`"start":{"seqno":1},"previous":1`, `"start":{"seqno":1},"previous":99999`,
	} {
		post("user0", members).Refused(400, "InvalidInput")
	}
	for _, row := range []uint64{0, 1, 1<<64 - 1} {
		reply := post("user0", fmt.Sprintf(`"start":{"seqno":%d,"row":%d}`, outside.Seqno, row))
		fixture.Equal(t, strings.Count(reply.Must(200).Contains(`"rows":0`).Body, "\n"), 1)
	}

	// A read that cannot commit gets no page, although it does not ask to wait.
	s.Kill(s.Backups()[0])
	reply := post("user0", `"start":{"seqno":1}`)
	fixture.Equal(t, reply.Status >= 500 && !strings.Contains(reply.Body, "rows"), true, reply.Body)
	s.Kill(primary)
}
