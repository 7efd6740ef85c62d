package health

import (
	"fmt"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestTheUsersOfAnOlderServiceExpireWithAWarning(t *testing.T) {
	flags := pki.Flags(t, serve(map[string]string{
		"/gov/service/users": fmt.Sprintf(`{"value":[{"certificate":%q}]}`, pki.Authority(t, "erin").PEM),
	}))
	c := fixture.Must(client.New(client.Options{
		URL: flags[1], ServiceCert: fixture.File(t, flags[3]),
	}))(t)
	defer c.Close()
	f := &Facts{Network: &nodeapi.Network{}}
	fixture.Check(t, f.fetchExpiring(t.Context(), c))
	var s Summary
	s.judgeCertificates(f, time.Now())
	fixture.Contains(t, s.Certificates, "user erin", "is valid only until", "renew_user")
	fixture.DeepEqual(t, s, Summary{Certificates: s.Certificates}, "the verdict stays")
}
