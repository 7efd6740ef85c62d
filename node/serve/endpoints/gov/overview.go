package gov

import (
	"concordat/governance/preview"
	"concordat/node/serve/http/frontend"
)

// getOverview is Concordat's own. It reads all of governance, and anybody may ask. So callers wait
// for a slot of their own, and take none of the previews: they cannot keep warnings from members.
func (h *Handlers) getOverview(c *frontend.Context) error {
	select {
	case h.overviewSlot <- struct{}{}:
		defer func() { <-h.overviewSlot }()
	case <-c.Ctx.Done():
		return c.Ctx.Err()
	}
	overview, err := preview.Summarise(c.Tx())
	if err != nil {
		return err
	}
	return respondJSON(c, overview)
}
