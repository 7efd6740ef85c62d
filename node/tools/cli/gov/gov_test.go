package gov_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/tools/cli"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// runCLI runs one command line in process.
func runCLI(t *testing.T, args ...string) fixture.CommandResult {
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		return cli.Main(args, cli.Stdio{In: strings.NewReader(""), Out: out, Err: errs},
			func(string) string { return "" })
	})
}

// serviceArgs has the flags that name a service: four for the service, then those of a member.
type serviceArgs []string

// gov runs a command of `concordat gov` against the service.
func (flags serviceArgs) gov(t *testing.T, args ...string) fixture.CommandResult {
	return runCLI(t, slices.Concat([]string{"gov"}, args, flags)...)
}

// fakeService is a service with the answers that a test needs, in the words of the real one.
type fakeService struct {
	status string // of every transaction, in the answer of /node/tx
	refuse string // "STATUS CODE MESSAGE" for everything under /gov, or ""
}

func (p *fakeService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	proposal := `{"ballotCount":1,"finalVotes":{"b":false,"aaaaaaaaaaaa":true},"proposalId":"p1","proposalState":"Accepted","proposerId":"m"}`
	switch {
	case r.URL.Path == "/gov/service/info":
		fmt.Fprint(w, `{"status":"Open"}`)
	case strings.HasPrefix(r.URL.Path, "/gov") && p.refuse != "":
		var status int
		var code, message string
		_, _ = fmt.Sscanf(p.refuse, "%d %s %q", &status, &code, &message)
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"code":%q,"message":%q}}`, code, message)
	case r.URL.Path == "/node/tx":
		fmt.Fprintf(w, `{"status":%q,"transaction_id":"2.9"}`, p.status)
	case strings.HasSuffix(r.URL.Path, ":ack"):
		w.Header().Set("x-ms-ccf-transaction-id", "2.9")
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodGet && r.URL.Path == "/gov/members/proposals":
		fmt.Fprint(w, `{"value":[]}`)
	default:
		if r.Method == http.MethodPost {
			w.Header().Set("x-ms-ccf-transaction-id", "2.9")
		}
		fmt.Fprint(w, proposal)
	}
}

// startService starts a service, and makes the keys of alice, who signs the commands.
func startService(t *testing.T, h http.Handler) serviceArgs {
	dir := t.TempDir()
	runCLI(t, "keygen", "--name", "alice", "--dir", dir).Exits(cmdutil.ExitOK)
	return append(pki.Flags(t, h.ServeHTTP), "--member-cert", filepath.Join(dir, "alice_cert.pem"),
		"--member-key", filepath.Join(dir, "alice_privk.pem"))
}

// mutatingCommands are the commands that change something.
var mutatingCommands = [][]string{
	{"vote", "p1", "--no"}, {"withdraw", "p1"}, {"activate"},
}

func TestCommandsWaitForCommit(t *testing.T) {
	flags := startService(t, &fakeService{status: "Committed"})
	for _, line := range mutatingCommands {
		got := flags.gov(t, line...).Exits(cmdutil.ExitOK).Prints("transaction 2.9, committed)")
		fixture.Equal(t, got.Errs != "", line[0] == "activate", got) // it prints the overview
	}
	flags.gov(t, "vote", "p1", "--no").Exits(cmdutil.ExitOK).
		PrintsOnly("p1 Accepted: 1 ballot, aaaaaaaa… yes, b no (transaction 2.9, committed)\n")
}

// TestCommitTimeout: exit code 3 means that the transaction exists and is not committed. The result
// is printed all the same.
func TestCommitTimeout(t *testing.T) {
	for status, want := range map[string]string{
		"Pending": "transaction 2.9 is not committed after 50ms: it may still commit",
		"Unknown": "transaction 2.9 is not committed after 50ms",
		"Invalid": "2.9: the transaction was discarded and will never commit; submit it again",
	} {
		flags := append(startService(t, &fakeService{status: status}), "--timeout", "50ms",
			"--output",
			"json")
		for _, line := range mutatingCommands {
			var result struct {
				Transaction string `json:"transaction_id"`
				Committed   *bool
			}
			flags.gov(t, line...).Exits(cmdutil.ExitNotReady).PrintsStderr(want).Decode(&result)
			if result.Transaction != "2.9" || result.Committed == nil || *result.Committed {
				t.Errorf("%s, %v: %+v", status, line, result)
			}
		}
	}
}

func TestNoWait(t *testing.T) {
	flags := append(startService(t, &fakeService{status: "Pending"}), "--wait=false")
	for _, line := range mutatingCommands {
		got := flags.gov(t, line...).Exits(cmdutil.ExitOK).
			Prints("transaction 2.9, not committed yet)")
		fixture.Equal(t, got.Errs != "", line[0] == "activate", got) // it prints the overview
	}
}

// TestServiceRefuses: "not now" gives exit code 3, and "no" gives 1.
func TestServiceRefuses(t *testing.T) {
	for refuse, want := range map[string]int{
		`404 FrontendNotOpen "Frontend is not open."`:                  cmdutil.ExitNotReady,
		`503 TransactionReplicationFailed "Transaction was not sent."`: cmdutil.ExitNotReady,
		`503 TooManyPendingTransactions "Too many."`:                   cmdutil.ExitNotReady,
		`404 ProposalNotFound "Could not find proposal p1."`:           cmdutil.ExitError,
		`403 AuthorizationFailed "Member is not active."`:              cmdutil.ExitError,
		`500 InternalError "Broken."`:                                  cmdutil.ExitError,
	} {
		flags := startService(t, &fakeService{status: "Committed", refuse: refuse})
		for _, line := range append([][]string{{"vote", "p1"}, {"show"}, {"show", "p1"}}, mutatingCommands...) {
			as := flags
			if line[0] == "show" {
				as = flags[:4]
			}
			words := strings.SplitN(refuse, " ", 3)
			as.gov(t, line...).Exits(want).PrintsOnly("").
				PrintsStderr(words[1], strings.Trim(words[2], `"`))
		}
	}
}

func TestNothingListens(t *testing.T) {
	s := httptest.NewTLSServer(http.NotFoundHandler())
	cert := fixture.Save(t, "c.pem", keys.CertPEM(s.Certificate().Raw))
	s.Close()
	runCLI(t, "gov", "show", "--url", s.URL, "--service-cert", cert).Exits(cmdutil.ExitNotReady).
		PrintsStderr("connection refused")
}

// A service with another certificate is an error, and waiting does not help.
func TestForeignService(t *testing.T) {
	flags := startService(t, &fakeService{})
	dir := t.TempDir()
	runCLI(t, "keygen", "--name", "other", "--dir", dir).Exits(cmdutil.ExitOK)
	runCLI(t, "gov", "show", "--url", flags[1], "--service-cert",
		filepath.Join(dir, "other_cert.pem")).Exits(cmdutil.ExitError).PrintsStderr("certificate")
}

func TestEmptyListIsAList(t *testing.T) {
	flags := startService(t, &fakeService{})
	runCLI(t, "gov", "show", "--url", flags[1], "--service-cert", flags[3], "--output", "json").
		Exits(cmdutil.ExitOK).PrintsOnly("[]\n")
}

// The same command would make a second proposal.
func TestAProposalThatMayExistIsNotRetryable(t *testing.T) {
	for failing, want := range map[string]string{":create": "gov show", ":submit": "gov vote p1"} {
		flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, failing) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, `{"proposalId":"p1","proposalState":"Open"}`)
		}))
		flags.gov(t, "new", "trigger_snapshot", "--vote").Exits(cmdutil.ExitError).PrintsStderr(want)
	}
}
