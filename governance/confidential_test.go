package governance_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/governance/preview"
	"concordat/js-apps/jobs"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func confidentialApp(setting string) string {
	return strings.NewReplacer(`"get"`, `"post"`, `"readonly"`, `"readwrite","confidential":`+setting).
		Replace(deploy(map[string][]any{"/close": {"scheduler"}}))
}

func TestAPreviewWarnsWhenObserversWouldLearnMore(t *testing.T) {
	w := openThree(t, 2)
	w.acceptActions(confidentialApp("true"), `{"name":"set_closed_service"}`)
	for action, want := range map[string]bool{
		confidentialApp("true"): false, confidentialApp(`{"entry_bytes":8192}`): false,
		confidentialApp("false"): true, `{"name":"remove_js_app"}`: true,
		confidentialApp(`{"entry_bytes":8192,"response_bytes":256}`): true,
		confidentialApp(`{"stored_bytes":1024}`):                     true,
		deploy(map[string][]any{"/other": {"user_cert"}}):            true,
	} {
		codes := warningCodes(w.previewNow(action))
		fixture.Equal(t, slices.Contains(codes, preview.LessConfidential), want, action)
	}
	fixture.SlicesEqual(t, warningCodes(w.previewNow(`{"name":"remove_closed_service"}`)),
		[]string{preview.StrangersRead})
}

func TestAPreviewDoesNotTellWhetherAConfidentialJobWaits(t *testing.T) {
	w := openThree(t, 2)
	w.acceptActions(confidentialApp("true"))
	warnings := func() string { return fmt.Sprint(w.previewNow(`{"name":"remove_js_app"}`).Warnings) }
	without := warnings()
	w.put(func(tx *kv.Tx) { jobs.Job{Due: 5, Path: "/close"}.Add(tx) })
	fixture.Equal(t, warnings(), without)
	fixture.Contains(t, without, "may wait")
}

func TestAPreviewNamesTheUsersOfANewAuthority(t *testing.T) {
	w, root := openThree(t, 2), pki.CA(t, "root", nil)
	set := actionJSON("set_organisation_authority", object{"name": "north", "certs": string(root.PEM)})
	w.acceptActions(actionJSON("set_user", object{"cert": string(pki.CA(t, "pay1", root).PEM)}))
	fixture.Contains(t, fmt.Sprint(w.previewNow(set).Warnings), preview.UsersCovered, "pay1")
	w.acceptActions(set)
	fixture.Equal(t, slices.Contains(warningCodes(w.previewNow(set)), preview.UsersCovered), false)
}

// Without stored_bytes, stored responses are padded to response_bytes again, and need more room.
func TestAPreviewWarnsWhenStoredResponsesAreHiddenLess(t *testing.T) {
	w := openThree(t, 2)
	w.acceptActions(confidentialApp(`{"entry_bytes":8192,"stored_bytes":4096}`))
	for setting, want := range map[string]bool{
		`{"entry_bytes":8192,"stored_bytes":4096}`:    false,
		`{"entry_bytes":8192,"stored_bytes":2048}`:    true,
		`{"entry_bytes":8192,"response_bytes":4096}`:  true,
		`{"entry_bytes":16384}`:                       true,
		`{"entry_bytes":16384,"response_bytes":4096}`: false,
	} {
		codes := warningCodes(w.previewNow(confidentialApp(setting)))
		fixture.Equal(t, slices.Contains(codes, preview.LessConfidential), want, setting)
	}
	sameBlock := w.previewNow(confidentialApp(`{"entry_bytes":8192,"response_bytes":4096}`))
	fixture.Contains(t, fmt.Sprint(sameBlock.Warnings), "Adding or removing stored_bytes")
}
