//go:build !linux

package wan

import (
	"net/netip"
	"time"
)

type (
	namespace struct{}
	device    struct{}
	poller    struct{}
)

// Isolate needs Linux.
func Isolate() error { return ErrUnsupported }

func newNamespace() (namespace, error)      { return namespace{}, ErrUnsupported }
func isolatedNamespace() (namespace, error) { return namespace{}, ErrUnsupported }
func (namespace) run(func() error) error    { return ErrUnsupported }
func (namespace) close() error              { return nil }

func newDevice(netip.Prefix) (device, error) { return device{}, ErrUnsupported }
func (device) setBatching(bool) error        { return ErrUnsupported }
func (device) read([]byte) []byte            { return nil }
func (device) write([]byte)                  {}
func (device) close() error                  { return nil }

func newPoller() (*poller, error)                       { return nil, ErrUnsupported }
func (*poller) wait([]device, time.Time) ([]int, error) { return nil, ErrUnsupported }
func (*poller) wake()                                   {}
func (*poller) close() error                            { return nil }
