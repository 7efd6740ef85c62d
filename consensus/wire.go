package consensus

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"concordat/consensus/core"
)

// Message is a message between peers.
type Message = core.Message

// IsOrdered reports whether a message must keep its place among the other ordered messages to its
// peer. No other message may wait for those.
func IsOrdered(m *Message) bool { return core.IsOrdered(m) }

// Limits of a message, checked before anything is allocated for it.
const (
	// MaxMessage is the length of the longest message: a segment with one entry of the largest
	// transaction, and space for the rest.
	MaxMessage = MaxTxBytes + 8<<20
	// MaxMessageEntries bounds the raft entries of one message. An honest leader
	// sends at most 1 MiB of entries, or one, and no entry is shorter than 8 bytes.
	MaxMessageEntries = 1 << 17
	// maxSnapshot is the length of the longest pointer snapshot. It has a descriptor, which takes a
	// few kilobytes for thousands of views.
	maxSnapshot = 4 << 20
	// maxContext is the length of the longest context of a read or a vote.
	maxContext = 1 << 10
)

// ErrMessage is the class of errors of UnmarshalMessage.
var ErrMessage = errors.New("malformed consensus message")

// Fields of an encoded message that are not plain numbers.
const (
	fieldEntries   = 7
	fieldSnapshot  = 9
	fieldContext   = 12
	fieldResponses = 14
	lastField      = fieldResponses
)

// MarshalMessage encodes a message for a peer. It must not run under the lock of the replica that
// made the message, so Transport gets whole messages.
func MarshalMessage(m *Message) ([]byte, error) {
	b, err := proto.Marshal(m)
	if err == nil && len(b) > MaxMessage {
		err = fmt.Errorf("%w: %d bytes, at most %d", ErrMessage, len(b), MaxMessage)
	}
	return b, err
}

// UnmarshalMessage decodes a message from a peer. It checks lengths and counts first, so that a
// short frame cannot cause a large allocation. Receive checks the content.
func UnmarshalMessage(b []byte) (*Message, error) {
	if err := scanMessage(b); err != nil {
		return nil, err
	}
	m := new(Message)
	if err := (proto.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: 8}).Unmarshal(b,
		m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	if m.Type == nil || m.From == nil || m.To == nil {
		return nil, fmt.Errorf("%w: type, sender or receiver is missing", ErrMessage)
	}
	return m, nil
}

// scanMessage reads only the outermost fields.
func scanMessage(b []byte) error {
	if len(b) > MaxMessage {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrMessage, len(b), MaxMessage)
	}
	entries, snapshot := 0, 0
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return fmt.Errorf("%w: %w", ErrMessage, protowire.ParseError(n))
		}
		b = b[n:]
		if n = protowire.ConsumeFieldValue(field, kind, b); n < 0 {
			return fmt.Errorf("%w: %w", ErrMessage, protowire.ParseError(n))
		}
		b = b[n:]
		switch {
		case field == fieldEntries:
			entries++
		case field == fieldSnapshot: // a repeated field would be merged with the first
			snapshot += n
		case field == fieldContext && n > maxContext:
			return fmt.Errorf("%w: a context of %d bytes", ErrMessage, n)
		case field == fieldResponses || field > lastField:
			return fmt.Errorf("%w: field %d is not for peers", ErrMessage, field)
		}
		if entries > MaxMessageEntries || snapshot > maxSnapshot {
			return fmt.Errorf("%w: %d entries or a snapshot of %d bytes is too much",
				ErrMessage, entries, snapshot)
		}
	}
	return nil
}
