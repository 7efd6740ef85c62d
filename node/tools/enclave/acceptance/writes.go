// writes.go has the steps that write to the service.

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"concordat/node/nodeapi"
)

const (
	membersPath = "/gov/service/members?api-version=2024-07-01"
	// mark is the write that must outlast the power cut.
	mark = "before-the-cut"
)

// pass runs a command that proposes, with the member's vote. It returns the transaction once the
// follower remembers it, since a recovery is held to that memory.
func (s *service) pass(ctx context.Context, command string, args ...string) (string, error) {
	var result struct {
		State       string `json:"proposalState"`
		Transaction string `json:"transaction_id"`
	}
	timeout := "--timeout=" + s.Timeout.String()
	args = append(words(command, args...), "--vote", "--output", "json", timeout)
	if err := s.query(ctx, &result, args...); err != nil {
		return "", err
	}
	if result.State != "Accepted" {
		return "", fmt.Errorf("the proposal of `concordat %s` is %.20q", command, result.State)
	}
	err := s.run(ctx, member, words("follow status --wait --reached", result.Transaction, timeout))
	return result.Transaction, err
}

// get returns the command that fetches a path, once the service can answer.
func (s *service) get(path string) []string {
	return words("call", path, "--wait", "--timeout", s.Timeout.String())
}

// writeWithReceipt writes through governance, which needs no app.
func (s *service) writeWithReceipt(ctx context.Context) error {
	var members struct{ Value [1]struct{ MemberID string } }
	if err := s.query(ctx, &members, s.get(membersPath)...); err != nil {
		return err
	}
	transaction, err := s.pass(ctx, "gov new set_member_data --member", members.Value[0].MemberID,
		"--data", "name="+member, "--data", "mark="+mark)
	if err != nil {
		return err
	}
	receipt, err := s.capture(ctx, member, s.get("/node/receipt?transaction_id="+transaction)...)
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.path(member, "receipt.json"), receipt, 0o600); err != nil {
		return err
	}
	return s.run(ctx, member,
		words("receipt verify receipt.json --service-cert service_cert.pem --transaction", transaction))
}

// measureWrites deploys the app of the manual, and writes private notes.
func (s *service) measureWrites(ctx context.Context) error {
	err := s.run(ctx, member, words("app new notes"),
		words("gov new set_js_app --app notes --add-to app.json"),
		words("gov new set_user --cert dave_cert.pem --add-to app.json"))
	if err != nil {
		return err
	}
	if _, err := s.pass(ctx, "gov propose app.json"); err != nil {
		return err
	}
	const put = ` --method PUT --data {"text":"note"}`
	err = s.run(ctx, member, words("call /app/notes/0 --as dave"+put))
	if err != nil {
		return err
	}
	var result struct {
		PerSecond float64 `json:"per_second"`
	}
	err = s.query(ctx, &result, words("bench /app/notes/{n} --duration 2s --connections 8"+put+
		" --cert dave_cert.pem --key dave_privk.pem --output json")...)
	if err != nil {
		return err
	}
	s.report.WritesPerSecond = result.PerSecond
	return notef("%.0f, on one node with an app in JavaScript", result.PerSecond)
}

// checkRecovered checks that the service was recovered once, and has the write.
func (s *service) checkRecovered(ctx context.Context) error {
	if err := s.awaitWell(ctx); err != nil {
		return err
	}
	var network nodeapi.Network
	if err := s.query(ctx, &network, s.get(nodeapi.NetworkPath)...); err != nil {
		return err
	}
	members, err := s.capture(ctx, member, s.get(membersPath)...)
	switch {
	case err != nil:
		return err
	case network.Recoveries != 1:
		return fmt.Errorf("the service counts %d recoveries, not one", network.Recoveries)
	case !strings.Contains(string(members), mark):
		return errors.New("the write is lost")
	}
	return nil
}
