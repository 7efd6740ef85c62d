package health

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/node/host/conditions"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/serve/models"
	"concordat/node/storage/capacity"
	"concordat/tests/fixture"
)

// notOfUsers are the codes that cannot turn all users away.
var notOfUsers = []string{
	"ReconfigurationRefused", "ReconfigurationInProgress", // only votes get them
	"TooManyUnfinishedRequests", // only the slowest senders do
	"TooManyIdempotencyKeys",    // only a caller with millions of keys in a day does
}

var errorRow = regexp.MustCompile("(?m)^\\| (`.*?`) \\| [0-9, ]*50[34]")

// listRefusalCodes reads the specification, which tests/interop compares with the code.
func listRefusalCodes(t *testing.T) []string {
	codes := []string{
		models.CodeBusy, models.CodeNotReady, models.CodeRefused, models.CodeTimeout,
		frontend.CodeTooManyEventReaders, frontend.CodeTransactionTooLarge,
	}
	page := string(fixture.File(t, fixture.Root(t), "docs", "spec", "http.md"))
	for _, row := range errorRow.FindAllStringSubmatch(page, -1) {
		codes = append(codes, strings.Split(strings.ReplaceAll(row[1], "`", ""), ", ")...)
	}
	fixture.Contains(t, strings.Join(codes, " "), "InsufficientStorage", "ReadNotConfirmed")
	return slices.DeleteFunc(codes, func(code string) bool { return slices.Contains(notOfUsers, code) })
}

// refuseForAWhile returns the conditions of a frontend that has refused each request with a code.
func refuseForAWhile(t *testing.T, code string) []nodeapi.Condition {
	list := &conditions.List{View: func() ledger.View { return 2 }}
	refuse := func(*frontend.Context) error { return frontend.Unavailable(code, "No.") }
	f := fixture.Must(frontend.New(frontend.Config{Conditions: list, Actors: []frontend.Actor{{
		Name: "app", Endpoints: []frontend.Endpoint{{Verb: "POST", Path: "/pay", Handler: refuse}},
	}}}))(t)
	for range 5 {
		f.Handle(t.Context(), server.NewSession(&server.Interface{}, "", nil),
			&server.Request{Method: "POST", Target: "/app/pay"}, new(server.Response))
		time.Sleep(time.Second)
	}
	return list.Current()
}

func fillDisk(t *testing.T) []nodeapi.Condition {
	disks := capacity.New(capacity.Config{
		Dirs: []string{"."}, Limits: capacity.Limits{Reserve: 100}, Now: time.Now, Log: fixture.Quiet,
		Read:      func(string) (capacity.Disk, error) { return capacity.Disk{Free: 99, Size: 1e9}, nil },
		IsStalled: func() bool { return false },
		Voters:    func() ([]string, []string, bool) { return []string{""}, nil, true },
	})
	go disks.Run(t.Context())
	synctest.Wait()
	fixture.Equal(t, disks.RefusesWrites("app"), true)
	return disks.Conditions()
}

func TestStatusFailsWhileAllUsersAreTurnedAway(t *testing.T) {
	fixture.Equal(t, Summarize(newThreeNodes(), time.Now()).Severity, None)
	for _, code := range listRefusalCodes(t) {
		synctest.Test(t, func(t *testing.T) {
			f := newThreeNodes()
			switch code {
			case frontend.CodeFrontendNotOpen:
				f.Network.Status = "Opening"
			case frontend.CodeCommitTimeout: // a caller chooses its timeout, so the wait counts
				f.Commits.WaitMillis++
			case frontend.CodeReadNotConfirmed: // likewise
				f.Progress[1].Stopped, f.Progress[2].Stopped = true, true
			case frontend.CodeInsufficientStorage:
				f.Progress[0].Conditions = fillDisk(t)
			default:
				f.Progress[0].Conditions = refuseForAWhile(t, code)
			}
			fixture.Equal(t, Summarize(f, time.Now()).Severity, NotReady, code)
		})
	}
}

func TestOnlyTrustedNodesHaveConditions(t *testing.T) {
	f := newThreeNodes()
	f.SelfReports = []nodeapi.SelfReport{{ID: "a stranger"}}
	f.SelfReports[0].Conditions = conditions.If(true, "OfALaterRelease", "is\ntired", "wait")
	fixture.Equal(t, Summarize(f, time.Now()).Well, true)
	f.SelfReports[0].ID = bob
	fixture.Contains(t, Summarize(f, time.Now()).Conditions[0], "bob's node", `is\ntired: wait`)
}
