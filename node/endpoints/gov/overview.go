package gov

import (
	"concordat/governance/preview"
	"concordat/node/http/frontend"
)

// getOverview is Concordat's own. It reads all of governance, so it counts as a preview.
func (h *Handlers) getOverview(c *frontend.Context) error {
	leave, err := h.previews.enter(memberOf(c, c.Tx()))
	if err != nil {
		return err
	}
	defer leave()
	overview, err := preview.Summarise(c.Tx())
	if err != nil {
		return err
	}
	return answer(c, overview)
}
