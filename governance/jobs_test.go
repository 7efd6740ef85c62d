package governance_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/governance/preview"
	"concordat/js-apps/jobs"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestAPreviewWarnsOfJobsThatLoseTheirEndpoint(t *testing.T) {
	w, policy := openThree(t, 2), []any{"scheduler"}
	app := strings.NewReplacer(`"get"`, `"post"`, "readonly", "readwrite").Replace(
		deploy(map[string][]any{"/close/{id}": policy, "/idle": policy, "/daily": policy}))
	w.acceptActions(app)
	w.put(func(tx *kv.Tx) {
		jobs.Job{Due: 5, Path: "/close/secret?a=/b"}.Add(tx)
		daily := fixture.Must(jobs.ParseRecurrence("0 0 * * *", "UTC"))(t)
		fixture.Check(t, jobs.Occurrence{}.Recur(tx, time.UnixMilli(5), "/daily", daily))
	})
	for change, warns := range map[[2]string]bool{
		{"/close/", "/end/"}: true, {"readwrite", "readonly"}: true, {"scheduler", "jwt"}: true,
		{`"post"`, `"put"`}: true, {"set_js_app", "remove_js_app"}: true, {"{id}", "secret"}: true,
		{"{id}", "{name}"}: false, {"/idle", "/other"}: false, {"/daily", "/other"}: false,
	} {
		r := w.previewText(proposalJSON(strings.ReplaceAll(app, change[0], change[1])),
			preview.Nodes{})
		text := fmt.Sprint(r.Warnings)
		fixture.Equal(t, r.Applies, true, change)
		fixture.Equal(t, strings.Contains(text, preview.JobsStranded), warns, change)
		fixture.Equal(t, strings.Contains(text, "jobs wait for POST /close/{id},"), warns, change)
		fixture.Equal(t, strings.Contains(text, "secret"), false, change)
	}
}
