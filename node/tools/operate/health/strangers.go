package health

import (
	"context"

	"concordat/node/client"
)

// fetchClosed takes a node that does not answer, as one of CCF, for that of an open service.
func (f *Facts) fetchClosed(ctx context.Context, c *client.Client) {
	var rule struct{ Closed bool }
	f.IsClosed = c.GetJSON(ctx, "/node/service/readers", &rule) == nil && rule.Closed
}
