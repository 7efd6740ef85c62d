package console

import (
	"bytes"
	"context"
	"encoding/json"

	"concordat/governance/organisation"
	"concordat/node/client"
	"concordat/node/tools/govern/roster"
)

// participant is a member, user or operator as pages name one.
type participant struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Status string `json:"status"`
}

func memberParticipant(m client.MemberInfo) *participant {
	return &participant{ID: m.ID, Name: client.NameIn(m.Cert), Status: m.Status}
}

// participantDetail is a member or user with what the service keeps about it.
type participantDetail struct {
	participant
	RecoveryRole string `json:"recoveryRole"`
	// Data is indented JSON, "" for none. It is a text, since pages would round its numbers.
	Data string `json:"data"`
}

// participantList lists who belongs to the service.
type participantList struct {
	Members           []participantDetail `json:"members"`
	Users             []participantDetail `json:"users"`
	RecoveryThreshold int                 `json:"recoveryThreshold"`
	Former            []formerMember      `json:"former"`
}

// formerMember is a member whose keys have ended.
type formerMember struct {
	participant
	Why  string `json:"why"`
	Left string `json:"left"` // RFC 3339
}

func (c *Console) listParticipants(ctx context.Context) (*participantList, error) {
	members, err := c.Service.Members(ctx)
	if err != nil {
		return nil, err
	}
	users, err := c.Service.Users(ctx)
	if err != nil {
		return nil, err
	}
	info, err := c.Service.ServiceInfo(ctx)
	if err != nil {
		return nil, err
	}
	r := &participantList{
		[]participantDetail{}, []participantDetail{}, info.Configuration.RecoveryThreshold,
		[]formerMember{},
	}
	former, _ := roster.FetchFormer(ctx, c.Service) // CCF's nodes do not tell
	for _, f := range former {
		r.Former = append(r.Former,
			formerMember{participant{ID: f.MemberID, Name: f.Label()}, string(f.Why), f.Left})
	}
	for _, m := range members {
		r.Members = append(r.Members, participantDetail{
			*memberParticipant(m), m.Role, formatData(organisation.OtherData(m.Data)),
		})
	}
	for _, u := range users {
		var row struct {
			Data json.RawMessage `json:"user_data"`
		}
		if json.Unmarshal(u.Data, &row) != nil { // no row of the usual form: it is shown whole
			row.Data = u.Data
		}
		r.Users = append(r.Users, participantDetail{
			participant: participant{ID: u.ID, Name: client.NameIn(u.Cert)},
			Data:        formatData(row.Data),
		})
	}
	return r, nil
}

func formatData(data json.RawMessage) string {
	var out bytes.Buffer
	if json.Indent(&out, data, "", "  ") != nil || out.String() == "null" {
		return ""
	}
	return out.String()
}
