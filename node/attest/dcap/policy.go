package dcap

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Policy says what is accepted beside production code on an up-to-date platform with valid
// collateral. Its zero value accepts nothing else.
type Policy struct {
	// Debug accepts code whose memory the operator can read: for tests only.
	Debug bool
	// Expired accepts collateral that has expired. Each piece is verified as of the time when
	// it was made. Newer flaws of the platform are then missed.
	Expired bool
	// Statuses are accepted beside UpToDate. Revoked cannot be one of them.
	Statuses []Status
	// Advisories are those that may apply to the platform, such as INTEL-SA-00615. With nil, any
	// may that come with an accepted status.
	Advisories []string
	// MinEvaluation is the least tcbEvaluationDataNumber of collateral: Intel raises it
	// with each round of fixed vulnerabilities.
	MinEvaluation uint32
}

// validate refuses a policy that contradicts itself.
func (p *Policy) validate() error {
	for _, s := range p.Statuses {
		if s == Revoked || !slices.Contains(Statuses, s) {
			return fmt.Errorf("dcap: %.32q is not a status that a policy can accept", s)
		}
	}
	return nil
}

// checkQuote refuses a verified quote that the policy does not accept.
func (p *Policy) checkQuote(q *Quote, l Level) error {
	switch {
	case !p.Debug && isDebug(q):
		return errors.New("the operator can read the memory of this code (debug)")
	case q.Enclave != nil && !q.Enclave.IsInitialized64Bit():
		return errors.New("the operator runs this code in a mode that it was not written for (32 bits)")
	case q.TD != nil && q.TD.Migratable() && !q.TD.ServiceTDKnown:
		return errors.New("another machine may get a copy of this one's memory, and a quote of TDX 1.0 does not say which")
	case l.Status != UpToDate && !slices.Contains(p.Statuses, l.Status):
		return fmt.Errorf("the platform is %s, not %s%s", l.Status, UpToDate,
			formatAdvisories(l.Advisories))
	}
	if p.Advisories == nil {
		return nil
	}
	if unaccepted := slices.DeleteFunc(slices.Clone(l.Advisories), func(a string) bool {
		return slices.Contains(p.Advisories, a)
	}); len(unaccepted) > 0 {
		return fmt.Errorf("the platform has flaws that the policy does not accept%s",
			formatAdvisories(unaccepted))
	}
	return nil
}

func formatAdvisories(advisories []string) string {
	if len(advisories) == 0 {
		return ""
	}
	return " (" + strings.Join(advisories, ", ") + ")"
}

func isDebug(q *Quote) bool {
	if q.TD != nil {
		return q.TD.Debug()
	}
	return q.Enclave.Debug()
}
