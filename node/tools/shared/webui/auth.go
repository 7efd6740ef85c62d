package webui

import (
	"crypto/rand"
	"errors"
	"sync"
	"time"
)

// Reasons why a page may not go on.
var (
	errUsedCode = errors.New("this address was used before, or is not the newest: take a new one from the terminal")
	errNoCode   = errors.New("this address is not from this program: take a new one from the terminal")
	errNoKey    = errors.New("this page has no access any more: take a new address from the terminal")
)

// authenticator decides who may call. The code in an address works once, and the page that shows it
// gets a key. Cookies would not do: all ports of a host share them.
//
// A code is current until it is exchanged for a key or a newer one is issued, and then spent. At
// most one code is current. A key expires idleTimeout after its last use. mu guards both.
type authenticator struct {
	now func() time.Time

	mu          sync.Mutex
	currentCode string               // the newest code, until it is used
	issuedCodes map[string]bool      // all codes
	lastUse     map[string]time.Time // newest use of each key
}

func newAuthenticator() *authenticator {
	return &authenticator{
		now: time.Now, issuedCodes: map[string]bool{}, lastUse: map[string]time.Time{},
	}
}

func (a *authenticator) issueCode() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.currentCode = rand.Text() // a newer address ends the one before
	a.issuedCodes[a.currentCode] = true
	return a.currentCode
}

func (a *authenticator) exchangeCode(code string) (key string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.issuedCodes[code] {
		return "", errNoCode
	}
	if code != a.currentCode {
		return "", errUsedCode
	}
	a.currentCode = ""
	key = rand.Text()
	a.lastUse[key] = a.now()
	return key, nil
}

// checkKey accepts a key that was used within idleTimeout. use says whether this counts as a use.
func (a *authenticator) checkKey(key string, use bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	last, known := a.lastUse[key]
	if !known || a.now().Sub(last) > idleTimeout {
		delete(a.lastUse, key)
		return errNoKey
	}
	if use {
		a.lastUse[key] = a.now()
	}
	return nil
}
