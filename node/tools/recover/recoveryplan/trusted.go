package recoveryplan

import (
	"context"
	"errors"

	"concordat/ledger/keys"
)

// ErrUnsafe follows a plan that must not be carried out as it is.
var ErrUnsafe = errors.New("do not recover yet: see the warnings")

// SurveyUnderEach surveys the copies under each trusted certificate. The plan is the first of those
// whose best copy reaches farthest, and chosen is left with its certificate.
func SurveyUnderEach(ctx context.Context, dirs []string, chosen *Options,
	trusted []byte) (best *Plan, err error) {
	o := *chosen
	for _, text := range keys.SplitCertsPEM(trusted) {
		o.Service, _ = keys.ParseCertPEM(text) // nil for none; the caller has read them
		if o.ServiceText != "" {
			o.ServiceText = string(text)
		}
		p, err := Survey(ctx, dirs, o)
		if err != nil {
			return nil, err
		}
		if best == nil || p.Best != nil &&
			(best.Best == nil || p.Best.LastSigned.Seqno > best.Best.LastSigned.Seqno) {
			best, *chosen = p, o
		}
	}
	return best, nil
}
