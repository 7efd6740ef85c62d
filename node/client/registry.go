package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// MemberInfo is a member, as the service lists it.
type MemberInfo struct {
	ID            string          `json:"memberId"`
	Status        string          `json:"status"`
	Cert          string          `json:"certificate"`
	EncryptionKey string          `json:"publicEncryptionKey,omitempty"`
	Role          string          `json:"recoveryRole"`
	Data          json.RawMessage `json:"memberData"`
}

// Members returns the members of the service.
func (c *Client) Members(ctx context.Context) ([]MemberInfo, error) {
	return fetchList[MemberInfo](ctx, c, "/gov/service/members")
}

// Constitution returns the text of the constitution in force.
func (c *Client) Constitution(ctx context.Context) (string, error) {
	a, err := c.Do(ctx, http.MethodGet, "/gov/service/constitution"+govVersion, nil, nil)
	if err != nil {
		return "", err
	}
	return string(a.Body), a.Err()
}

// UserInfo is a user, as the service lists it. Data is the whole row, {"user_data":…}.
type UserInfo struct {
	ID   string          `json:"userId"`
	Cert string          `json:"certificate"`
	Data json.RawMessage `json:"userData"`
	// Account is the id of the first certificate of a user who has another one now, or else "".
	Account string `json:"account,omitempty"`
	// Former is the certificate before, if members let it last and the present one is still unused.
	Former *FormerCertificate `json:"formerCertificate,omitempty"`
}

// FormerCertificate is a user's replaced certificate, which the service accepts before Until.
type FormerCertificate struct {
	ID    string    `json:"id"`
	Until time.Time `json:"until"`
}

// Users returns the users of the service.
func (c *Client) Users(ctx context.Context) ([]UserInfo, error) {
	return fetchList[UserInfo](ctx, c, "/gov/service/users")
}

// NodeInfo is a node, as the service lists it.
type NodeInfo struct {
	ID         string          `json:"nodeId"`
	Status     string          `json:"status"`
	Cert       string          `json:"certificate,omitempty"`
	Data       json.RawMessage `json:"nodeData"`
	Interfaces map[string]struct {
		Address string `json:"publishedAddress"`
	} `json:"rpcInterfaces"`
	// Operator is the id of its operator's certificate, "" for none.
	Operator string `json:"operator,omitempty"`
}

// Machines returns the nodes of the service, as members see them.
func (c *Client) Machines(ctx context.Context) ([]NodeInfo, error) {
	return fetchList[NodeInfo](ctx, c, "/gov/service/nodes")
}

func fetchList[T any](ctx context.Context, c *Client, path string) ([]T, error) {
	var list struct{ Value []T }
	err := c.GetJSON(ctx, path+govVersion, &list)
	return list.Value, err
}

// JoinPolicy lists the code that may join, as members trust it.
type JoinPolicy struct {
	SGX     struct{ Measurements []string } // Intel TDX, too
	Virtual struct{ Measurements, HostData []string }
	SNP     struct {
		Measurements []string
		HostData     map[string]string // with the security policy that each is the digest of
	}
}

// JoinPolicy fetches the measurements and host data that members trust.
func (c *Client) JoinPolicy(ctx context.Context) (*JoinPolicy, error) {
	p := new(JoinPolicy)
	return p, c.GetJSON(ctx, "/gov/service/join-policy"+govVersion, p)
}
