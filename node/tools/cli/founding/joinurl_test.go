package founding

import (
	"encoding/json"
	"errors"
	"net/http"
	"testing"

	"concordat/node/tools/founding"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// Its ledger verifies, but has the addresses, the code and the authority of the day when it left.
func TestJoinPassesOverARemovedNode(t *testing.T) {
	service := pki.Authority(t, "service")
	node := pki.Host(t, "127.0.0.1", service).Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{
			"service_certificate": string(service.PEM), "status": "Retired",
		})
	})
	err := new(lateJoin).auditNode(t.Context(), node.URL)
	fixture.Fails(t, err, "members have removed it")
	fixture.Equal(t, errors.As(err, new(*founding.Waiting)), true, "the next address is tried")
}
