//go:build integration

package erasure

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// listKeyrings returns the files in a folder, from older to newer.
func listKeyrings(dir string) (names []keyring.Name) {
	entries, _ := os.ReadDir(dir) // the folder comes with its first file
	for _, entry := range entries {
		if name, ok := keyring.ParseName(entry.Name()); ok {
			names = append(names, name)
		}
	}
	return slices.SortedFunc(slices.Values(names), keyring.Name.Compare)
}

// The steps are those of "Undo a mistaken erasure" in docs/KEYRING.md.
func TestAMistakenErasureIsUndoneWithinTheGracePeriod(t *testing.T) {
	const note = "the note on Ann"
	alice := orgs.FoundAlone(t)
	vote := func(action string) {
		alice.Run("concordat gov new " + action + " --vote --accept GraceShort").Exits(0)
	}
	c := alice.Client()
	awaitFollower := func() {
		generation := fixture.Must(c.LocalKeyring(t.Context()))(t).Generation
		service.Wait(t, "the follower has the newest keyring", func() bool {
			files := listKeyrings(alice.Path("follower/keyring"))
			return len(files) > 0 && files[len(files)-1].Generation >= generation
		})
	}
	vote("set_erasure --grace 5m")
	vote("set_js_app --app " + filepath.Join(fixture.Root(t), appDir))
	waitForKeyring(t, c)
	fixture.Must(service.SendCommitted(t.Context(), c, "PUT", "/app/people/ann/notes/1", note))(t)
	for range 12 { // ordinary writes fill a ledger file
		fixture.Must(service.SendCommitted(t.Context(), c, "PUT", "/app/people/cy/notes/2",
			strings.Repeat("x", 500_000)))(t)
	}
	fixture.Must(service.SendCommitted(t.Context(), c, "PUT", "/app/people/ben/notes/3", "lost"))(t)
	awaitFollower()
	erasure := fixture.Must(service.SendCommitted(t.Context(), c, "DELETE", "/app/people/ann", ""))(t)
	fixture.Equal(t, fetchText(t, c, "ann/notes/1", nil), "erased")
	awaitFollower()
	alice.Node.Signal(os.Interrupt)
	alice.Node.WaitExit()

	fixture.Check(t, os.RemoveAll(alice.Path("node/snapshots")))
	for _, dir := range []string{"ledger", "keyring"} {
		fixture.Check(t, os.Rename(alice.Path("node/"+dir), alice.Path("earlier-"+dir)))
		fixture.Check(t, os.CopyFS(alice.Path("node/"+dir), os.DirFS(alice.Path("follower/"+dir))))
	}
	for _, name := range listKeyrings(alice.Path("node/keyring"))[1:] {
		fixture.Check(t, os.Remove(alice.Path("node/keyring/"+name.String())))
	}
	for _, path := range fixture.Find(t, alice.Path("node/ledger/ledger_*")) {
		name, _ := chunk.ParseName(filepath.Base(path))
		if name.Last == 0 || name.Last >= erasure.Seqno {
			fixture.Check(t, os.Remove(path))
		}
	}
	fixture.Write(t, alice.Path("previous.pem"), fixture.File(t, alice.Path("follower/service_cert.pem")))
	alice.Start("concordat node --config node/config.json --set command.type=Recover" +
		" --set command.recover.previous_service_identity_file=previous.pem").
		WaitOutput("the public ledger is read")
	refusal := alice.Run("concordat recover approve --yes --accept SilentNodes").Exits(cmdutil.ExitRefused).Errs
	override := regexp.MustCompile(`--accept-loss \d+\.\d+`).FindString(refusal)
	alice.Run("concordat recover approve --yes --accept SilentNodes " + override).Exits(0).Prints("the service is open")
	fixture.Equal(t, fetchText(t, alice.Client(), "ann/notes/1", nil), note)
	fixture.Equal(t, fetchText(t, alice.Client(), "ann", nil), "none")
	fixture.Equal(t, fetchText(t, alice.Client(), "ben/notes/3", nil), "unknown",
		"an earlier write in the ledger file of the erasure")
}
