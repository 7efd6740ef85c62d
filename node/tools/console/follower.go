package console

import (
	"context"
	"time"

	"concordat/node/tools/follow"
)

// watched is one follower of this organisation.
type watched struct {
	Memory string         `json:"memory"`
	Status *follow.Status `json:"status"` // nil with a fault
	Stale  bool           `json:"stale"`  // it does not run
	Fault  string         `json:"fault,omitempty"`
}

// followers reads the files of followers. It asks no node, so it answers while the service is down.
func (c *Console) followers(context.Context) ([]watched, error) {
	memories, err := c.Guard.Memories()
	list := []watched{}
	for _, m := range memories {
		w := watched{Memory: m.File()}
		if s, err := m.Status(); err != nil {
			w.Fault = err.Error()
		} else {
			w.Status, w.Stale = s, s.Stale(time.Now(), follow.StatusAge)
		}
		list = append(list, w)
	}
	return list, err
}
