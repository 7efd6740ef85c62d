package service

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"concordat/js-apps/runtime/region"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/robustness/testcluster"
)

// CheckEngines ends a test if a node of a cluster fails CheckEngine.
func CheckEngines(t testing.TB, nodes *testcluster.Cluster) {
	t.Helper()
	cert := fixture.File(t, nodes.File("service_cert.pem"))
	for _, n := range nodes.Nodes() {
		c := fixture.Must(client.New(client.Options{URL: n.URL, ServiceCert: cert}))(t)
		err := CheckEngine(t.Context(), c)
		c.Close()
		fixture.Check(t, err, "node", n.Index)
	}
}

// CheckEngine fails if a node reports the plain JavaScript engine in a stage that tests a confined
// one.
func CheckEngine(ctx context.Context, c *client.Client) error {
	response, err := c.Do(ctx, http.MethodGet, "/node/health", nil, nil)
	if err != nil {
		return err
	}
	var report struct {
		IsUnconfined bool `json:"unconfined_engine"`
	}
	if response.Status != http.StatusOK || json.Unmarshal(response.Body, &report) != nil {
		return fmt.Errorf("the node does not report its engine: %d %s", response.Status, response.Body)
	}
	if report.IsUnconfined {
		return engine.Check(string(region.Plain))
	}
	return nil
}
