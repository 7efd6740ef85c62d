package console

import (
	"context"
	"time"

	"concordat/node/tools/follow/memdir"
)

// followerStatus is one follower of this organisation.
type followerStatus struct {
	Memory string         `json:"memory"`
	Status *memdir.Status `json:"status"` // nil with a fault
	Stale  bool           `json:"stale"`  // it does not run
	Fault  string         `json:"fault,omitempty"`
}

// listFollowers reads the files of followers. It calls no node, so it works while the service is
// down.
func (c *Console) listFollowers(ctx context.Context) ([]followerStatus, error) {
	memories, err := c.Guard.Memories()
	list := []followerStatus{}
	for _, m := range memories {
		w := followerStatus{Memory: m.File()}
		if s, err := m.FetchStatus(ctx); err != nil {
			w.Fault = err.Error()
		} else {
			w.Status, w.Stale = s, s.IsStale(time.Now(), memdir.MaxStatusAge)
		}
		list = append(list, w)
	}
	return list, err
}
