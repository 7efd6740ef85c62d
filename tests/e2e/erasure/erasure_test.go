//go:build integration

// Package erasure erases subjects in services of real processes, and then tries to get their data
// back.
package erasure

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

const appDir = "tests/e2e/erasure/testdata/people"

// fetchText waits for the first answer of the app itself, whatever that says.
func fetchText(t testing.TB, c *client.Client, path string, header http.Header) (text string) {
	t.Helper()
	service.RetryUntil(t, "the app answers "+path, func() error {
		a, err := c.Do(t.Context(), "GET", "/app/people/"+path, header, nil)
		if err != nil {
			return err
		}
		if a.Status == http.StatusInternalServerError {
			t.Fatalf("%s: %s", path, a.Body)
		}
		if text = string(a.Body); a.Status != http.StatusOK {
			return fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return nil
	})
	return text
}

func waitForKeyring(t testing.TB, c *client.Client) {
	t.Helper()
	service.Wait(t, "the node has its keyring", func() bool {
		status, err := c.LocalKeyring(t.Context())
		return err == nil && status.Current != nil
	})
}

func TestNoFileAndNoKeyBringsAnErasedValueBack(t *testing.T) {
	const annsNote, bensNote = "the note on Ann", "the note on Ben"
	released := service.ReleasedBinary(t)
	list := orgs.Found(t)
	alice, c := list[0], list[0].Client()
	vote := func(action string) {
		id := alice.Run("concordat gov new " + action + " --vote --accept GraceShort --output id").Exits(0).Out
		list[1].Run("concordat gov vote --accept GraceShort --url https://" + alice.Address + " " + id).Exits(0)
	}
	const audit = "concordat ledger show node/ledger --governance --replay --service-cert ca_cert.pem"
	byRelease := *alice
	byRelease.Program = released
	alice.Run("concordat backup run backup").Exits(0)
	fixture.SlicesEqual(t, fixture.Must(filepath.Glob(alice.Path("*/keyring*")))(t), nil, "before the vote")

	vote("set_erasure --grace 2s")
	vote("set_js_app --app " + filepath.Join(fixture.Root(t), appDir))
	for _, o := range list {
		waitForKeyring(t, o.Client())
	}
	post := func(path, note string) fixture.CommandResult {
		return alice.Run(fmt.Sprintf("concordat call /app/people/%s --as member -X POST -d %q -H 'Idempotency-Key: %s' --save-receipt %s.json",
			path, note, path[:3], path[:3]))
	}
	post("ann/notes/1", annsNote).Exits(0).Prints(annsNote)
	post("ben/notes/2", bensNote).Exits(0).Prints(bensNote)
	vote("trigger_ledger_rekey")
	written := fixture.Must(service.SendCommitted(t.Context(), c, "PUT", "/app/people/ann/notes/3", annsNote))(t)
	past := http.Header{"X-Ms-Ccf-Transaction-Id": {written.String()}}
	fixture.Equal(t, fetchText(t, c, "ann/notes/3/past", past), annsNote)
	vote("trigger_snapshot")
	alice.Run("concordat backup run backup").Exits(0)
	olderPath := fixture.Find(t, alice.Path("backup/keyring/keyring_*"))[0]
	older := fixture.File(t, olderPath)

	fixture.Must(service.SendCommitted(t.Context(), c, "DELETE", "/app/people/ann", ""))(t)
	fixture.Equal(t, fetchText(t, c, "ann/notes/1", nil), "erased")
	fixture.Equal(t, fetchText(t, c, "ann", nil), "committed")
	service.Wait(t, "the erasure is complete", func() bool {
		alice.Run("concordat backup run backup").Exits(0)
		return fetchText(t, c, "ann", nil) == "complete"
	})
	orgs.CutPower(list)

	seized := seize(t, list)
	fixture.Equal(t, seized.recoverCopies(bensNote), 2, "the row and the stored response")
	fixture.Equal(t, seized.recoverCopies(annsNote), 0)
	seized.contents = append(seized.contents, older)
	fixture.Equal(t, seized.recoverCopies(annsNote), 3, "with the older keyring")

	for _, auditor := range []*orgs.Org{alice, &byRelease} {
		auditor.Run("concordat receipt verify ann.json --service-cert ca_cert.pem").Exits(0)
		auditor.Run("concordat ledger verify node/ledger --service-cert ca_cert.pem --receipt ann.json").Exits(0)
		for line := range strings.Lines(auditor.Run(audit).Exits(0).Prints("discrepancies: 0").Out) {
			if strings.Contains(line, "remark:") {
				t.Errorf("%s: %s", auditor.Program, line)
			}
		}
	}

	for _, o := range list {
		fixture.Check(t, os.RemoveAll(o.Path("node/keyring")))
		fixture.Check(t, os.Mkdir(o.Path("node/keyring"), 0o700))
		fixture.Write(t, o.Path("node/keyring/"+filepath.Base(olderPath)), older)
		o.StartNode()
		o.StartFollower()
	}
	for _, o := range list {
		fixture.Equal(t, fetchText(t, o.Client(), "ben/notes/2", nil), bensNote)
		fixture.Equal(t, fetchText(t, o.Client(), "ann/notes/1", nil), "erased")
		fixture.Equal(t, fetchText(t, o.Client(), "ann/notes/3/past", past), "erased")
	}
	post("ben/notes/2", bensNote).Exits(0).Prints(bensNote)
	repeated := post("ann/notes/1", annsNote)
	fixture.Equal(t, strings.Contains(repeated.Out, annsNote), false, "the stored response")
	fixture.Equal(t, fetchText(t, alice.Client(), "ann/notes/1", nil), "erased", "after the repeated request")
}
