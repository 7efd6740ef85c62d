package keys

import "sync"

// MemoBytes bounds the memory of a Memo. When it is full, it is emptied. Each text counts
// memoEntryOverhead more, for its parsed value.
const (
	MemoBytes         = 8 << 20
	memoEntryOverhead = 1 << 10
)

// maxMemoText bounds the cached texts, so that a few long ones cannot replace all others.
const maxMemoText = 16 << 10

// Memo caches the parsed values of texts that come repeatedly, such as certificates and tokens.
// The zero value is ready. It is safe for concurrent use, and so is a nil one, which caches
// nothing. A value must not be changed once it is in it.
type Memo[V any] struct {
	mu     sync.RWMutex
	values map[string]V
	bytes  int
}

// Get returns the value of a text.
func (m *Memo[V]) Get(text []byte) (v V, ok bool) {
	if m == nil {
		return v, false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	v, ok = m.values[string(text)]
	return v, ok
}

// Put stores the value of a text, in place of an earlier one.
func (m *Memo[V]) Put(text []byte, v V) {
	if m == nil || len(text) > maxMemoText {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.values[string(text)]; !known {
		if m.bytes += len(text) + memoEntryOverhead; m.values == nil || m.bytes > MemoBytes {
			m.values, m.bytes = map[string]V{}, len(text)+memoEntryOverhead
		}
	}
	m.values[string(text)] = v
}
