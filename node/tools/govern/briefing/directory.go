package briefing

import (
	"context"

	"concordat/governance/action"
	"concordat/node/client"
)

// FetchDirectory returns the names of a service's members and users, and what it lists about its
// nodes.
func FetchDirectory(ctx context.Context, service *client.Client) (*action.Directory, error) {
	var s serviceState
	if err := s.fetchLists(ctx, service); err != nil {
		return nil, err
	}
	return s.buildDirectory(), nil
}
