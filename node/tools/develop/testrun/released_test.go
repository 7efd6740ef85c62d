//go:build integration

package testrun

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/revision"
)

func extractSample(t *testing.T, commit, name, dir string) {
	out, err := exec.Command("bash", "-o", "pipefail", "-c",
		`mkdir -p "$3"; git -C "$1" archive "$2" | tar -x -C "$3" --exclude=test`,
		"-", fixture.Root(t), commit+":js-apps/"+name, dir).CombinedOutput()
	fixture.Check(t, err, string(out))
}

// releasedSample returns 0.5.0's version of a sample with one test file. Today's is in "next".
func releasedSample(t *testing.T, name, test string) *Suite {
	dir, root := t.TempDir(), fixture.Root(t)
	extractSample(t, revision.Fifth, name, dir)
	today := filepath.Join(root, "js-apps", name)
	fixture.Check(t, os.CopyFS(filepath.Join(dir, "next/src"), os.DirFS(filepath.Join(today, "src"))))
	fixture.Tree(t, dir, map[string]string{
		"test/a.test.js": test, "next/app.json": string(fixture.File(t, today, "app.json")),
	})
	return fixture.Must(load(t, dir))(t)
}

func TestTheReleasedSamplesGaveEachSecretAway(t *testing.T) {
	for _, name := range samples {
		secrets := fixture.File(t, fixture.Root(t), "js-apps", name, "test/secrets.test.js")
		for _, r := range runAll(t, releasedSample(t, name, string(secrets))) {
			if fixture.Equal(t, r.Passed, false, r); !strings.Contains(r.Name, "times a day") {
				fixture.Contains(t, r.Failure, "tells the scenarios apart")
			}
		}
	}
}

// The first version has some pledges, the second has others, and today's finds them all.
func TestTheInvoicesOfBothReleasedVersionsAreFound(t *testing.T) {
	for _, first := range []string{"", `take(a, "www.acme.example/0042", "finance");`} {
		s := releasedSample(t, "invoices", header+`test("", s => {
			const a = s.user("a"), b = s.user("b"), take = (bank, name, how) =>
				bank.call("POST", "/app/invoices/" + name + "/" + how, {body: {seconds: 60}}).status;
			`+first+`
			s.deploy("second");
			take(a, "acme.example/42", "finance");
			take(a, "acme.example/2027-0001", "finance");
			for (const n of ["1-07", "008"]) take(a, "acme.example/" + n, "reserve");
			s.deploy("next");
			assert.equal(take(b, "acme.example/8", "finance"), 409);
			assert.equal(take(a, "acme.example/1-7", "finance"), 200);
			assert.equal(take(a, "acme.example/2027-1", "finance"), 409);
			s.advanceTime(86_400_000);
			assert.deepEqual(a.events().slice(1), [
				{type: "expired", invoice: "acme.example/8"}, {type: "statement", financed: 3}]);
			assert.deepEqual(["42", "20270001", "1-07", "8"].map(n =>
				take(b, "acme.example/" + n, "finance")), [409, 409, 409, 200]);
		});`)
		extractSample(t, revision.Sixth, "invoices", filepath.Join(s.dir, "second"))
		r := runAll(t, s)[0]
		fixture.Equal(t, r.Passed, true, first, r)
	}
}

func TestUpdatedSamplesFindWhatWasStored(t *testing.T) {
	for name, steps := range map[string]string{
		"invoices": `const take = (bank, name, how) =>
				bank.call("POST", "/app/invoices/" + name + "/" + how, {body: {seconds: 60}}).status;
			take(a, "www.acme.example/0042", "finance");
			for (const n of ["1-07", "008"]) take(a, "acme.example/" + n, "reserve");
			s.deploy("next");
			assert.equal(take(a, "acme.example/1-7", "finance"), 200);
			s.advanceTime(86_400_000);
			assert.deepEqual(a.events().at(-1), {type: "statement", financed: 2});
			assert.deepEqual(["42", "1-07", "8"].map(n => take(b, "acme.example/" + n, "finance")),
				[409, 409, 200]);`,
		"loans": `const ask = n => b.call("PUT", "/app/loans/" + n,
				{body: {customer: "c", amount: 1, income: 50000}}).json().decision;
			a.call("PUT", "/app/debts/c", {body: {debt: 900000, late_payments: 0}});
			ask(1);
			const before = b.call("GET", "/app/loans/1").text();
			s.deploy("next");
			assert.equal(b.call("GET", "/app/loans/1").text(), before);
			assert.equal(ask(2), "declined");
			a.call("PUT", "/app/debts/c", {body: {debt: 0, late_payments: 0}});
			assert.equal(ask(3), "granted");`,
		"banking": `const m = s.member("m"), path = "/app/accounts/" + a.id + "/main";
			m.call("PUT", path);
			m.call("POST", path + "/deposits", {body: {amount: 5}});
			s.deploy("next");
			m.call("POST", path + "/deposits", {body: {amount: 2}});
			assert.deepEqual(a.call("GET", "/app/statement/main").json().lines.map(l => l.balance), [5, 7]);`,
		"customers": `const path = "/app/customers/" + crypto.randomUUID() + "/check";
			const body = {name: "A", result: "passed"};
			a.call("PUT", path, {body});
			s.deploy("next");
			assert.equal(b.call("PUT", path, {body}).json().checks.length, 2);`,
	} {
		test := header + `test("", s => { const a = s.user("a"), b = s.user("b"); ` + steps + ` });`
		r := runAll(t, releasedSample(t, name, test))[0]
		fixture.Equal(t, r.Passed, true, name, r)
	}
}
