// request.go reads the addresses that a person asks for.

package founding

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// RequestError means that what a person has asked for is malformed, or does not fit the folder.
type RequestError struct{ Err error }

func (e RequestError) Error() string { return e.Err.Error() }
func (e RequestError) Unwrap() error { return e.Err }

// ErrNoAddress is the RequestError for a node whose address is unknown.
var ErrNoAddress error = RequestError{
	errors.New("say where others reach your node: --address HOST:PORT"),
}

// AddressRequest says where an organisation's node is. Each field may be "".
type AddressRequest struct{ RPC, Peer, Bind, Balancer string }

// ForFolder returns the addresses of the folder's node, or else the requested ones, or else nil.
// The folder may be nil.
func (f *AddressRequest) ForFolder(folder *Folder) (at *Addresses, err error) {
	balancers, err := ParseBalancers(f.Balancer)
	if err != nil {
		return nil, RequestError{err}
	}
	if f.RPC+f.Peer+f.Bind != "" {
		at, err = f.Parse()
	}
	if err != nil || folder == nil || !folder.HasNode() {
		return at, err
	}
	own, err := folder.NodeAddresses()
	if err == nil && (at != nil && !at.IsSame(*own) || !own.HasNames(balancers)) {
		return nil, RequestError{fmt.Errorf("%s has other addresses: leave yours out; or, if that node has no seat, stop it and remove that file", NodeConfigFile)}
	}
	return own, err
}

// WithSeat completes the result of ForFolder by the organisation's seat. Both may be nil.
func (f *AddressRequest) WithSeat(at, seat *Addresses) *Addresses {
	balancers, _ := ParseBalancers(f.Balancer) // ForFolder has refused bad ones
	switch {
	case at != nil:
		return new(at.InheritNames(seat))
	case seat != nil && len(balancers) > 0:
		return new(seat.WithNames(balancers).InheritNames(seat))
	}
	return seat
}

// Parse returns the requested addresses, which must not be empty.
func (f *AddressRequest) Parse() (*Addresses, error) {
	if f.RPC == "" {
		return nil, ErrNoAddress
	}
	at, err := NewAddresses(f.RPC, f.Peer, f.Bind)
	if err != nil {
		return nil, RequestError{err}
	}
	balancers, err := ParseBalancers(f.Balancer)
	if err != nil {
		return nil, RequestError{err}
	}
	return new(at.WithNames(balancers)), nil
}

// ParseURLs reads the addresses of nodes, separated by commas.
func ParseURLs(text string) (urls []string, err error) {
	for address := range strings.SplitSeq(text, ",") {
		address = strings.TrimSuffix(strings.TrimSpace(address), "/")
		u, err := url.Parse(address)
		if err != nil || u.Hostname() == "" || address != "https://"+u.Host {
			return nil, RequestError{errors.New("want the addresses of nodes as https://HOST:PORT, separated by commas")}
		}
		urls = append(urls, address)
	}
	return urls, nil
}
