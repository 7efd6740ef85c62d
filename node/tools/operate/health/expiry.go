package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/certs"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
)

// fetchExpiring finds the certificates of users and token issuers that may need renewal. If no
// primary tells, as with CCF's nodes, it reads those of all users.
func (f *Facts) fetchExpiring(ctx context.Context, c *client.Client) error {
	var primary struct{ Warnings []certs.Warning }
	if c.GetJSON(ctx, "/node/network/expiry", &primary) == nil {
		for _, w := range primary.Warnings {
			f.Expiring = append(f.Expiring, certs.Certificate{
				Kind: w.Kind, Name: w.Name, CommonName: w.CommonName,
				Window: keys.Validity{NotBefore: w.NotBefore, NotAfter: w.NotAfter},
			})
		}
		return nil
	}
	users, err := c.Users(ctx)
	for _, u := range users {
		if cert, ok := certs.ParseUser([]byte(u.Cert)); ok {
			f.Expiring = append(f.Expiring, cert)
		}
	}
	if client.NotThere(err) {
		return nil
	}
	return err
}

// describeExpiringUsers names the next user to be locked out, or else one who is; "" for none. That
// is no fault of the service, so it changes no verdict.
func describeExpiringUsers(f *Facts, now time.Time) string {
	var next *certs.Warning
	due := 0
	for _, c := range f.Expiring {
		w := certs.Check(c, now)
		if w == nil || w.Kind != certs.User {
			continue
		}
		due++
		if next == nil || isMoreUrgent(w, next) {
			next = w
		}
	}
	if next == nil {
		return ""
	}
	validity := "is valid only until " + next.NotAfter.Format(time.RFC3339)
	switch next.State {
	case certs.Expired:
		validity = "expired at " + next.NotAfter.Format(time.RFC3339)
	case certs.NotYetValid:
		validity = "is valid only from " + next.NotBefore.Format(time.RFC3339)
	}
	text := fmt.Sprintf("the certificate of user %s (%.8s) %s", quote(next.CommonName), quote(next.Name),
		validity)
	if due > 1 {
		text += ", and `concordat gov users` shows more that need renewal"
	}
	return text + ": propose renew_user or remove_user"
}

// describeExpiringAuthorities does the same for the authorities of organisations.
func describeExpiringAuthorities(f *Facts, now time.Time) string {
	due := slices.DeleteFunc(certs.Warnings(f.Expiring, now),
		func(w certs.Warning) bool { return w.Kind != certs.Organisation })
	if len(due) == 0 {
		return ""
	}
	next := &due[0]
	for i := range due {
		if isMoreUrgent(&due[i], next) {
			next = &due[i]
		}
	}
	if len(due) > 1 {
		return fmt.Sprintf("%s (and likewise for %d more)", next.Message, len(due)-1)
	}
	return next.Message
}

func isMoreUrgent(a, b *certs.Warning) bool {
	if (a.State == certs.Soon) != (b.State == certs.Soon) {
		return a.State == certs.Soon
	}
	return a.NotAfter.Before(b.NotAfter)
}

func isCallerExpiry(a alert.Alert) bool {
	kind, _, _ := strings.Cut(a.Subject, " ")
	return a.Kind == alert.Certificate && certs.Kind(kind).IsOfCaller()
}
