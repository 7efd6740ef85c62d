package gov

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"strconv"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// listResponse is the JSON shape of every collection.
type listResponse struct {
	// NextLink leads to the next page, as in CCF's description of the interface; "" after the last.
	NextLink string `json:"nextLink,omitempty"`
	Value    []any  `json:"value"`
}

// Query parameters of lists. CCF describes the link but never sends one, and does not describe how
// to ask for pages. The name follows Azure's guidelines for such interfaces.
const (
	paramPage = "maxpagesize"
	// only in links: the last key of the page before, in base64url, since a query is decoded before
	// it is split
	paramAfter = "after"
)

// maxPage bounds a page. Without a parameter the whole list is sent, as in CCF.
const maxPage = 10_000

// pageRequest is the part of a list that a client asks for; the zero value is the whole list.
type pageRequest struct {
	size int
	from []byte // the first key that may be on the page
}

func parsePageRequest(c *frontend.Context) (p pageRequest, err error) {
	size, paged := c.Query.Lookup(paramPage)
	after, next := c.Query.Lookup(paramAfter)
	if !paged && !next {
		return p, nil
	}
	if p.size, err = strconv.Atoi(size); err != nil || p.size < 1 || p.size > maxPage {
		return p, frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidQueryParameterValue,
			"The value of '%s' must be a number from 1 to %d.", paramPage, maxPage)
	}
	if !next {
		return p, nil
	}
	last, err := base64.RawURLEncoding.DecodeString(after)
	if err != nil || len(last) == 0 {
		return p, frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidQueryParameterValue,
			"The value of '%s' is not one of this service: follow nextLink as it is.", paramAfter)
	}
	p.from = append(last, 0) // the key directly after last
	return p, nil
}

// nextLink returns the link to the next page. It is absolute, as clients made from the description
// expect. Without a host header the link has no host.
func (p pageRequest) nextLink(c *frontend.Context, last string) string {
	version, _ := parseAPIVersion(c, allVersions) // the request was refused if it has a bad one
	q := url.Values{
		"api-version": {version}, paramPage: {strconv.Itoa(p.size)}, paramAfter: {base64.RawURLEncoding.EncodeToString([]byte(last))},
	}
	u := url.URL{Path: c.Path, RawQuery: q.Encode()}
	host := c.Req.Get("host")
	if host == "" {
		host = c.Req.Get(":authority")
	}
	if host != "" {
		u.Scheme, u.Host = "https", host
	}
	return u.String()
}

// respondWithList responds with the rows of a table in the order of their keys. If view returns
// nil, its row is left out. The row's bytes are valid only during the call.
func respondWithList(c *frontend.Context, table string,
	view func(tx *kv.Tx, key string, row []byte) (any, error)) error {
	p, err := parsePageRequest(c)
	if err != nil {
		return err
	}
	out, last := listResponse{Value: []any{}}, ""
	c.Tx().Map(table).ForEachFrom(p.from, func(r kv.Row) bool {
		var v any
		if v, err = view(c.Tx(), string(r.Key), r.Value); v == nil || err != nil {
			return err == nil
		}
		if p.size > 0 && len(out.Value) == p.size {
			out.NextLink = p.nextLink(c, last)
			return false
		}
		out.Value, last = append(out.Value, v), string(r.Key)
		return true
	})
	if err != nil {
		return err
	}
	return respondJSON(c, out)
}

// listMembers lists all members. One whose row cannot be read is shown without a status: it does
// not vote.
func listMembers(c *frontend.Context) error {
	return respondWithList(c, tables.MembersInfo,
		func(tx *kv.Tx, id string, _ []byte) (any, error) {
			info, _, err := tables.Members.Get(tx, id)
			if err != nil {
				info = tables.MemberInfo{}
			}
			return viewMember(tx, id, info), nil
		})
}

func listUsers(c *frontend.Context) error {
	return respondWithList(c, tables.UserCerts.Name,
		func(tx *kv.Tx, id string, _ []byte) (any, error) {
			return viewUser(tx, id)
		})
}

func listNodes(c *frontend.Context) error {
	return respondWithList(c, tables.Nodes.Name, func(tx *kv.Tx, id string, _ []byte) (any, error) {
		info, _, err := tables.Nodes.Get(tx, id)
		if err != nil {
			return nil, err
		}
		return viewNode(tx, id, info)
	})
}

func listModules(c *frontend.Context) error {
	return respondWithList(c, tables.Modules.Name,
		func(_ *kv.Tx, name string, _ []byte) (any, error) {
			return map[string]string{"moduleName": name}, nil
		})
}
