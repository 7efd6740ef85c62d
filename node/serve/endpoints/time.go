package endpoints

import "concordat/node/serve/scheduler"

// newScheduler makes the scheduler, and gives the frontend its clock.
func newScheduler(c *Config) *scheduler.Scheduler {
	clock := &scheduler.Clock{
		NodeID: c.NodeID, Local: c.Now, Voters: c.Cluster.VoterIDs,
		FetchPeer: c.Cluster.FetchClock, Log: c.Log,
	}
	c.Frontend.Clock = clock.Now
	return scheduler.New(scheduler.Config{
		Clock: clock, IsOpen: c.AppOpen, Ledger: c.Frontend.Ledger,
		MaxUncommitted: c.Frontend.MaxUncommitted,
	})
}
