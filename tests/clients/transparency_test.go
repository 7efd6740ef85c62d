//go:build integration

package clients

import (
	"crypto/sha256"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"concordat/node/tools/audit/issuer"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestPyscittAndScittCOSE(t *testing.T) {
	needClients(t)
	t.Parallel()
	s := openService(t, func(config map[string]any) {
		if service.ConfigObject(config, "command")["type"] == "Start" {
			service.ConfigObject(config, "command", "start")["cose_signatures"] = map[string]any{
				"issuer": "scitt.example", "subject": "statements",
			}
		}
	}, service.Action{Name: "set_scitt_configuration", Args: service.Args{
		"configuration": service.Args{
			"authentication": service.Args{"allowUnauthenticated": true},
			"policy":         service.Args{"policyScript": "export const apply = () => true"},
		},
	}})
	fillAPage(t, s.Leader())
	folder := fixture.Tree(t, t.TempDir(), map[string]string{
		"member_cert.pem": string(s.Members[0].Cert), "member_privk.pem": string(s.Members[0].Key),
	})
	script := filepath.Join(fixture.Root(t), "tests/clients/transparency/check.py")
	inEachSituation(t, s, func(t *testing.T, situation, url string) {
		out := mustRun(t, python(t, "transparency", script, url, s.CertFile(), folder))
		fixture.Contains(t, out, map[string]string{
			oneNode: "keys: 1, entries: 1", backupOfThree: "keys: 1, entries: 2",
			recoveredNode: "keys: 2, entries: 3", recoveredBackup: "keys: 2, entries: 4",
		}[situation])
	})
}

// fillAPage registers as many statements as one page of a list has.
func fillAPage(t *testing.T, n *drill.Node) {
	by := fixture.Must(issuer.Generate("filler", time.Now()))(t)
	statement := fixture.Must(by.SignDigest("", "", sha256.Sum256(nil), time.Now()))(t)
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	for range 1000 {
		response := fixture.Must(c.Do(t.Context(), http.MethodPost,
			"/entries?api-version=2026-03-26", nil, statement))(t)
		fixture.Equal(t, response.Status, http.StatusSeeOther, response.Err())
	}
}
