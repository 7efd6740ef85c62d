package sandbox

import (
	"context"
	"encoding/json"
)

// SetUserData votes the data of a user in.
func (s *Sandbox) SetUserData(ctx context.Context, id string, data json.RawMessage) error {
	via, err := s.FirstLiveNode()
	if err != nil {
		return err
	}
	return s.PassProposal(ctx, via, Action{
		"set_user_data", map[string]any{"user_id": id, "user_data": data},
	})
}
