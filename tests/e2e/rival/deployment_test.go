//go:build integration

package rival

import (
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestAnAppThatCannotLoadIsRefusedNamedAndTakenBack(t *testing.T) {
	list := orgs.Found(t, orgs.WithUp())
	alice, bob := list[0], list[1]
	propose := func(flags string) string {
		return strings.TrimSpace(alice.Run("concordat app deploy --vote --output id " + flags).Exits(0).Out)
	}
	alice.Run("concordat app new notes --library=false").Exits(0)
	digest := strings.TrimSpace(alice.Run("concordat app digest notes").Exits(0).Out)
	bob.Run("concordat gov vote " + propose("notes")).Exits(0)
	alice.Run("concordat app deploy --previous").Exits(1).PrintsStderr("no earlier app")

	module := alice.Path("notes/src/notes.js")
	fixture.Write(t, module, "Date.now(); process.env.TABLE;\n"+string(fixture.File(t, module)))
	alice.Run("concordat app deploy notes --vote").Exits(1).PrintsStderr("cannot load", "ReferenceError")
	id := propose("notes --unchecked")
	bob.Run("concordat gov vote "+id).Exits(1).PrintsStderr("was not sent", "ReferenceError")
	bob.Run("concordat gov vote --unchecked " + id).Exits(0).Prints("Accepted")
	service.Wait(t, "status names the module", func() bool {
		r := bob.Run("concordat status")
		return r.Code == 3 && strings.Contains(r.Out, `cannot load the app's module "/notes.js"`)
	})

	bob.Run("concordat gov vote " + propose("--previous")).Exits(0).Prints("Accepted")
	bob.Run("concordat call /node/app -H 'x-concordat-read: linearizable'").Exits(0).Prints(digest)
	bob.Run("concordat status --wait").Exits(0)

	// The nodes date the first commit that a backup lacks.
	bob.Run("concordat backup run backup").Exits(0)
	propose("--previous --unchecked")
	service.Wait(t, "a node dates the backup's end", func() bool {
		return strings.Contains(bob.Run("concordat call /node/network/storage").Out, `"lacks_since":1`)
	})
}
