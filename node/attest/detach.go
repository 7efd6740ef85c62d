// detach.go derives all sealing keys of a process at its start, so that it needs no device later.

package attest

import (
	"bytes"
	"errors"
)

// Detach returns a sealer that never calls the platform. It has the newest key, and those of the
// boxes. A key that the platform refuses gives its error when it is used.
func (s *KeySealer) Detach(boxes [][]byte) *KeySealer {
	keys := &derivedKeys{byInfo: map[string]derivedKey{}}
	keys.newest.key, keys.newestInfo, keys.newest.err = s.keys.NewestKey()
	if keys.newest.err == nil {
		keys.byInfo[string(keys.newestInfo)] = keys.newest
	}
	for _, box := range boxes {
		info, _, _, ok := splitBox(box)
		if _, known := keys.byInfo[string(info)]; ok && !known {
			key, err := s.keys.RederiveKey(info)
			keys.byInfo[string(info)] = derivedKey{key, err}
		}
	}
	return NewSealer(keys, s.random)
}

// derivedKey is the result of one key derivation.
type derivedKey struct {
	key []byte
	err error
}

// derivedKeys implements SealingKeys with keys that were derived before. It never changes after
// Detach.
type derivedKeys struct {
	newest     derivedKey
	newestInfo []byte
	byInfo     map[string]derivedKey
}

var errNotDerived = errors.New("a node derives sealing keys only when it starts, and this file was not there: start the node again")

func (k *derivedKeys) NewestKey() (key, info []byte, err error) {
	return k.newest.key, bytes.Clone(k.newestInfo), k.newest.err
}

func (k *derivedKeys) RederiveKey(info []byte) ([]byte, error) {
	derived, ok := k.byInfo[string(info)]
	if !ok {
		return nil, errNotDerived
	}
	return derived.key, derived.err
}
