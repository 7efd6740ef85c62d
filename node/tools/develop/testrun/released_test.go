//go:build integration

package testrun

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
	"concordat/tests/fixture"
	"concordat/tests/revision"
)

// extractSample writes a sample, as a release has it, into a folder.
func extractSample(t *testing.T, version, name, dir string) {
	releases := revision.Releases()
	i := slices.IndexFunc(releases, func(r revision.Release) bool { return r.Version == version })
	out, err := exec.Command("bash", "-o", "pipefail", "-c",
		`mkdir -p "$3"; git -C "$1" archive "$2" | tar -x -C "$3" --exclude=test`,
		"-", fixture.Root(t), releases[i].Commit+":js-apps/"+name, dir).CombinedOutput()
	fixture.Check(t, err, string(out))
}

// releasedSample returns 0.5.0's version of a sample with one test file. Today's is in "next".
func releasedSample(t *testing.T, name, test string) *Suite {
	dir, root := t.TempDir(), fixture.Root(t)
	extractSample(t, "0.5.0", name, dir)
	today := filepath.Join(root, "js-apps", name)
	fixture.Check(t, os.CopyFS(filepath.Join(dir, "next/src"), os.DirFS(filepath.Join(today, "src"))))
	fixture.Tree(t, dir, map[string]string{
		"test/a.test.js": test, "next/app.json": string(fixture.File(t, today, "app.json")),
	})
	asReleased := appfolder.Reader{Form: appdefaults.AsWritten}
	s := fixture.Must(Load(t.Context(), dir, fixture.Must(asReleased.Read(t.Context(), dir))(t)))(t)
	s.Timeout = 10 * time.Minute
	return s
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

func TestTheInvoiceSampleOverTheRowsOfEachRelease(t *testing.T) {
	s := releasedSample(t, "invoices", string(fixture.File(t, "testdata/invoices/stored.test.js")))
	for _, version := range []string{"0.4.0", "0.5.0", "0.6.0", "0.7.0"} {
		extractSample(t, version, "invoices", filepath.Join(s.dir, version))
	}
	results := runAll(t, s)
	for _, r := range results {
		fixture.Equal(t, r.Passed, true, r)
	}
	fixture.Equal(t, len(results), 14)
}

func TestUpdatedSamplesFindWhatWasStored(t *testing.T) {
	for name, steps := range map[string]string{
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
