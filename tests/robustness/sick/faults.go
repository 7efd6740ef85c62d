package sick

import "time"

// Fault is an illness of one host.
type Fault struct {
	Name string
	// Disables says that a node cannot do a primary's work with this fault.
	Disables bool

	// set begins or ends the fault.
	set func(h *Host, on bool) error
	// A limit is a fault only under a load that exceeds it.
	needsBytes, needsLogLines bool
}

// The limits of the faults. The large writes of an episode exceed both rates. A primary needs eight
// seconds to send one of them to two backups, which is longer than an election timeout.
const (
	slowDiskRate   = 100_000 // bytes a second
	thinLinkMbit   = 1.8
	largestPacket  = 1400
	ethernetPacket = 1500
	starvedQuota   = 5 * time.Millisecond // in each second
)

// Faults are all that a host can have.
var Faults = []Fault{
	{Name: "frozen ledger disk", Disables: true, set: (*Host).freezeLedger},
	{Name: "slow ledger disk", Disables: true, set: (*Host).slowLedger, needsBytes: true},
	{Name: "frozen state folder", Disables: true, set: (*Host).freezeState},
	{Name: "unread log", set: (*Host).ignoreLog, needsLogLines: true},
	{Name: "lost large packets", Disables: true, set: (*Host).loseLargePackets, needsBytes: true},
	{Name: "thin link", set: (*Host).thinLink, needsBytes: true},
	{Name: "starved processor", Disables: true, set: (*Host).starve},
}

func (h *Host) freezeLedger(on bool) error { return h.ledger.setFrozen(on) }

func (h *Host) freezeState(on bool) error { return h.state.setFrozen(on) }

func (h *Host) slowLedger(on bool) error {
	device, err := h.ledger.device()
	if err != nil {
		return err
	}
	if !on {
		return h.disk.limitWrites(device, 0)
	}
	return h.disk.limitWrites(device, slowDiskRate)
}

func (h *Host) ignoreLog(on bool) error {
	h.log.setUnread(on)
	return nil
}

func (h *Host) loseLargePackets(on bool) error {
	link := h.link
	if on {
		link.MTU = largestPacket
	}
	return h.Site.SetLink(link)
}

// thinLink sets an MTU too, so that packets travel one by one. A batch of them would fill so thin a
// link beyond its queue.
func (h *Host) thinLink(on bool) error {
	link := h.link
	if on {
		link.Mbit, link.MTU = thinLinkMbit, ethernetPacket
	}
	return h.Site.SetLink(link)
}

func (h *Host) starve(on bool) error {
	if !on {
		return h.processor.limitProcessor(0)
	}
	return h.processor.limitProcessor(starvedQuota)
}
