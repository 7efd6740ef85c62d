package frontend

import (
	"sync"

	"concordat/js-apps/events"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// Limits of the readers that wait for events at a node.
const (
	maxEventReaders   = 4096
	maxAccountReaders = 1024
	// maxPolls of them run at once, so those that one commit wakes leave room for writers.
	maxPolls = 2
)

// mailboxWatch wakes the readers that wait for events. The zero value is ready.
type mailboxWatch struct {
	mu      sync.Mutex // guards all, the mailboxes too
	watched map[string]*watchedMailbox
	readers int
}

type watchedMailbox struct {
	key     string
	readers int
	changed chan struct{} // nil while all readers have been woken
}

// RegisterEventHooks makes commits wake readers: those who have a new event, and all when a row
// leaves one of the tables of credentials.
func (f *Frontend) RegisterEventHooks(state *kv.Store, credentials ...string) {
	state.OnCommit(events.HeadsTable, f.mailboxes.wakeRecipients)
	for _, table := range credentials {
		state.OnCommit(table, f.mailboxes.wakeAllOnRemoval)
	}
}

// WakeReadersOnChange makes all readers show their credentials again when such a table changes.
func (f *Frontend) WakeReadersOnChange(state *kv.Store, tables ...string) {
	for _, table := range tables {
		state.OnCommit(table, func(ledger.TxID, ledger.MapWrites) { f.mailboxes.wakeAll() })
	}
}

// watch adds a reader, or returns nil if there are too many.
func (w *mailboxWatch) watch(mailbox events.Mailbox) *watchedMailbox {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.watched[string(mailbox[:])]
	if m == nil {
		m = &watchedMailbox{key: string(mailbox[:])}
	}
	if w.readers == maxEventReaders || m.readers == maxAccountReaders {
		return nil
	}
	if w.watched == nil {
		w.watched = map[string]*watchedMailbox{}
	}
	w.watched[m.key] = m
	w.readers++
	m.readers++
	return m
}

func (w *mailboxWatch) unwatch(m *watchedMailbox) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readers--
	m.readers--
	if m.readers == 0 {
		delete(w.watched, m.key)
	}
}

// nextChange returns a channel that is closed when the readers of a mailbox should poll.
func (w *mailboxWatch) nextChange(m *watchedMailbox) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

func (w *mailboxWatch) wakeRecipients(_ ledger.TxID, heads ledger.MapWrites) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, head := range heads.Writes {
		w.watched[string(head.Key)].wake()
	}
}

func (w *mailboxWatch) wakeAllOnRemoval(_ ledger.TxID, credentials ledger.MapWrites) {
	if len(credentials.Removes) > 0 {
		w.wakeAll()
	}
}

func (w *mailboxWatch) wakeAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.watched {
		m.wake()
	}
}

func (m *watchedMailbox) wake() {
	if m != nil && m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}
