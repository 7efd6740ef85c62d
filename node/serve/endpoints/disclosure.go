package endpoints

import (
	"concordat/node/serve/discloser"
	"concordat/node/serve/http/frontend"
)

// disclosureEndpoints makes the endpoints at which readers fetch what members disclosed to them.
func disclosureEndpoints(c *Config, anyCert frontend.Policy) []frontend.Endpoint {
	isDiskFull := c.Frontend.DiskFull
	return discloser.Endpoints(discloser.Config{
		Ledger: c.History, Timeline: c.Timeline, AnyCert: anyCert,
		Program: c.Program, IsOpen: c.AppOpen,
		IsDiskFull: func() bool { return isDiskFull != nil && isDiskFull("app") },
		Random:     c.Random, Now: c.Now, Log: c.Log,
	})
}
