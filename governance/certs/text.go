package certs

import (
	"fmt"
	"time"
)

// formatWarning describes the state of a certificate, and what to do next.
func formatWarning(c Certificate, state State, now time.Time) string {
	text := describeCertificate(c) + " " + describeValidity(c, state, now) + ": "
	if c.RenewalLeadTime > 0 && state != NotYetValid {
		text += "the rule of the members did not renew it, and the log of the primary says why: "
	}
	if state == NotYetValid && (c.Kind == Node || c.Kind == Service) {
		text += "if a clock was ahead when the nodes started, restart them; otherwise "
	}
	return text + describeRemedy(c, state)
}

func describeCertificate(c Certificate) string {
	switch c.Kind {
	case Service:
		return "the certificate of the service"
	case Authority:
		return "the certificate of the authority"
	case Node:
		return "the certificate of node " + c.Name
	case User:
		return fmt.Sprintf("the certificate of user %.64q (%s)", c.CommonName, c.Name)
	case Organisation:
		return fmt.Sprintf("the authority %.64q of organisation %.40q", c.CommonName, c.Name)
	case SelfSigned:
		return "the self-signed certificate of node " + c.Name
	}
	return fmt.Sprintf("the CA certificate bundle %.64q, with which keys of token issuers are fetched,", c.Name)
}

func describeValidity(c Certificate, state State, now time.Time) string {
	at := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	end, begin := c.Window.NotAfter, c.Window.NotBefore
	switch state {
	case Expired:
		return fmt.Sprintf("expired %s ago (%s), and %s", FormatDuration(now.Sub(end)),
			at(end), describeConsequence(c.Kind))
	case NotYetValid:
		return fmt.Sprintf("becomes valid in %s only (%s), and until then %s",
			FormatDuration(begin.Sub(now)),
			at(begin), describeConsequence(c.Kind))
	}
	return fmt.Sprintf("expires in %s (%s)", FormatDuration(end.Sub(now)), at(end))
}

// describeConsequence describes the consequence of an invalid certificate.
func describeConsequence(k Kind) string {
	switch k {
	case CABundle:
		return "keys cannot be fetched with it"
	case User:
		return "the service refuses it"
	case Organisation:
		return "the service refuses the certificates under it"
	}
	return "clients refuse it"
}

// FormatDuration returns a duration in words, rounded down.
func FormatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	case d >= 2*time.Second:
		return fmt.Sprintf("%d seconds", d/time.Second)
	}
	return "a moment"
}

// describeRemedy returns what to do next.
func describeRemedy(c Certificate, state State) string {
	switch c.Kind {
	case Service:
		return "members should propose set_service_certificate_validity" + validFromHint(state) +
			", and hand the new certificate, which GET /node/network shows, to everybody who has the old one"
	case Authority:
		return "members should propose set_certificate_authority, with until for an overlap, and hand the new ca_certificate, which GET /node/network shows, to everybody who has the old one"
	case User:
		return "members should propose renew_user with a new certificate, or remove_user"
	case Organisation:
		return "members should propose set_organisation_authority with its successor, and without it once no caller needs it"
	case CABundle:
		return "members should propose set_ca_cert_bundle with certificates that last"
	case SelfSigned:
		if !c.Renewable {
			return "members should trust this node with transition_node_to_trusted, or its operator start it again with a longer node_certificate.initial_validity_days"
		}
	}
	return "members should propose set_node_certificate_validity for it, or set_all_nodes_certificate_validity" + validFromHint(state)
}

func validFromHint(state State) string {
	if state == NotYetValid {
		return " with an earlier valid_from"
	}
	return ""
}
