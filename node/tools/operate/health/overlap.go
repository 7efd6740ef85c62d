package health

import (
	"fmt"
	"slices"
	"time"

	"concordat/ledger/keys"
)

// noteOverlap says when the former authority ends, and whether that cuts off the caller.
func (s *Summary) noteOverlap(f *Facts) {
	announced := f.Network.Announced
	if announced == nil {
		return
	}
	text := fmt.Sprintf("a new certificate authority is announced: at %s, clients that have only the former ca_cert.pem are cut off",
		announced.Until.UTC().Format(time.RFC3339))
	own, _ := keys.ParseCertsPEM(f.ServiceCert) // none after an error
	next, err := keys.ParseCertPEM([]byte(announced.Cert))
	if err == nil && slices.ContainsFunc(own, keys.IsAuthority) &&
		!slices.ContainsFunc(own, next.Equal) {
		text += ", and so are you: save the field ca_certificate of GET /node/network as your ca_cert.pem"
		s.report(Notice, "your ca_cert.pem lacks the announced authority")
	}
	s.Certificates = joinParts(text, s.Certificates)
}
