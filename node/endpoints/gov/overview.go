package gov

import (
	"concordat/governance/preview"
	"concordat/node/http/frontend"
)

// getOverview is Concordat's own.
func getOverview(c *frontend.Context) error {
	overview, err := preview.Summarise(c.Tx())
	if err != nil {
		return err
	}
	return answer(c, overview)
}
