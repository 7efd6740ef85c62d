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

// entry decides who may call. The code in an address works once, and the page that shows it gets a
// key. Cookies would not do: all ports of a host share them.
type entry struct {
	now func() time.Time

	mu    sync.Mutex
	open  string               // the newest code, until it is used
	given map[string]bool      // all codes
	used  map[string]time.Time // newest use of each key
}

func newEntry() *entry {
	return &entry{now: time.Now, given: map[string]bool{}, used: map[string]time.Time{}}
}

func (e *entry) code() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.open = rand.Text() // a newer address ends the one before
	e.given[e.open] = true
	return e.open
}

func (e *entry) exchange(code string) (key string, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.given[code] {
		return "", errNoCode
	}
	if code != e.open {
		return "", errUsedCode
	}
	e.open = ""
	key = rand.Text()
	e.used[key] = e.now()
	return key, nil
}

// check accepts a key that was used lately. use says whether this counts as a use.
func (e *entry) check(key string, use bool) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	last, known := e.used[key]
	if !known || e.now().Sub(last) > idleLimit {
		delete(e.used, key)
		return errNoKey
	}
	if use {
		e.used[key] = e.now()
	}
	return nil
}
