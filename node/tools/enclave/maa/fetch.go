package maa

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"concordat/node/attest/fetch"
)

const (
	// keysTTL is how long an issuer's keys are trusted without a new request. They are never used
	// after that, since the issuer may revoke one.
	keysTTL = 24 * time.Hour
	// minRefetchAge is the least age of the keys at which a token with an unknown key causes a new
	// request.
	minRefetchAge = time.Minute
)

// ErrKeys means that an issuer's keys could not be fetched. The token itself may be valid.
var ErrKeys = errors.New("the keys of the token's issuer cannot be fetched")

// FetchKeys returns a source of keys for a Verifier: those that the issuer publishes. The keys
// are not signed. Trust in them rests on TLS to the issuer's server, under the roots of
// Fetcher.HTTP, and redirections are not followed. An attacker who can write to Fetcher.Dir can
// replace them too.
func FetchKeys(ctx context.Context, f *fetch.Fetcher, issuer string) func(id string) (*Key, error) {
	return func(id string) (*Key, error) {
		key, age, err := fetchKey(ctx, f, issuer, id, keysTTL)
		if err != nil && age >= minRefetchAge {
			key, _, err = fetchKey(ctx, f, issuer, id, minRefetchAge)
		}
		return key, err
	}
}

// fetchKey finds a key among those that are at most this old, and returns their age.
func fetchKey(ctx context.Context, f *fetch.Fetcher, issuer, id string,
	maxAge time.Duration) (*Key, time.Duration, error) {
	at, err := url.Parse(issuer)
	if err != nil || at.Scheme != "https" || at.Host == "" {
		return nil, 0, fmt.Errorf("%w: its address has the form https://HOST, not %.200q",
			ErrKeys, issuer)
	}
	body, age, err := f.Get(ctx, at.JoinPath("certs").String(), maxAge, validateKeySet)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %w", ErrKeys, err)
	}
	keys, err := ParseKeys(body)
	if err != nil {
		return nil, 0, err
	}
	key, err := keys.Find(id)
	return key, age, err
}

func validateKeySet(body []byte) error {
	_, err := ParseKeys(body)
	return err
}
