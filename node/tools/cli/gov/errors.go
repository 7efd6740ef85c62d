package gov

import (
	"errors"
	"fmt"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/base/textfile"
	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
)

const proposalShapeHint = `a proposal is {"actions":[{"name":…,"args":{…}}]}; ` +
	"`concordat gov new` writes them"

// whyNotProposal returns why a text is not a proposal in the form of the default constitution, ""
// if it is one.
func whyNotProposal(text []byte) string {
	if _, err := textfile.DecodeJSON(text); err != nil {
		return "it is not JSON: " + err.Error()
	}
	p, err := action.ParseProposal(text)
	if err != nil {
		return "it is not JSON: " + err.Error()
	}
	if !p.HasActionList {
		return `it has no list "actions": ` + proposalShapeHint
	}
	for i, a := range p.Actions {
		if _, ok := a.Name(); !ok {
			return fmt.Sprintf(`action %d has no "name": %s`, i+1, proposalShapeHint)
		}
	}
	return ""
}

// explainedError is an error with our own text. The service's error stays inside, for the exit
// code.
type explainedError struct {
	text string
	err  error
}

func (t *explainedError) Error() string { return t.text }
func (t *explainedError) Unwrap() error { return t.err }

// explainProposalError adds to an error what is wrong with a refused proposal. It is not called
// before, because the service's constitution may accept proposals of another form.
func explainProposalError(err error, file string, text []byte) error {
	var refused *client.ServiceError
	if why := whyNotProposal(text); why != "" && errors.As(err, &refused) {
		return &explainedError{
			fmt.Sprintf("%s: %s (%s)", file, why, stripStackTrace(err.Error())), err,
		}
	}
	if errors.As(err, &refused) && strings.Contains(refused.Message, "request body is too large") {
		return fmt.Errorf("%w: the proposal has %d bytes: ask the node's operator to raise max_body_size", err, len(text))
	}
	if errors.As(err, &refused) &&
		strings.Contains(refused.Message, "executor must be one of concordat-onnx/1") {
		return &explainedError{stripStackTrace(err.Error()) +
			": the service's constitution is older; members add the executor with `concordat gov constitution --upgrade`", err}
	}
	for _, name := range constitutions.AddOnActions() {
		if errors.As(err, &refused) &&
			strings.Contains(refused.Message, name+": no such action") {
			return &explainedError{stripStackTrace(err.Error()) +
				": the service's constitution lacks it; " + constitutions.HowToAdd, err}
		}
	}
	return err
}

// stripStackTrace returns a script's error without its source location.
func stripStackTrace(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	text, _, _ = strings.Cut(text, "    at ")
	return strings.TrimSpace(text)
}

// checkNoPrivateKeys returns an error if there is a private key beside a certificate. On the ledger
// everybody could read it for ever.
func checkNoPrivateKeys(text []byte) error {
	p, err := action.ParseProposal(text)
	if err != nil {
		return nil
	}
	for i, a := range p.Actions {
		for _, m := range a.Args().Members() {
			if s, _ := m.Value.Str(); strings.Contains(s, "PRIVATE KEY-----") &&
				m.Name != "constitution" {
				return fmt.Errorf("%s in action %d holds a private key, which would be published: leave only the certificate or the public key", m.Name, i+1)
			}
		}
	}
	return nil
}
