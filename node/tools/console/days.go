package console

import "sync"

// The places of a sample's values. Rates are for each second since the sample before.
const (
	committed = iota // transactions, rate
	waiting          // transactions that are not committed yet
	requests         // rate
	failures         // answers with a status of 500 or more, rate
	middle           // time in seconds that half of the requests took at most
	slow             // the same for all but one in a hundred
	sessions
	memory // bytes
	fields
)

// sample is what a node counted at one moment.
type sample struct {
	at     int64 // seconds since 1970
	values [fields]float64
}

// day is how long samples are kept, in seconds.
const day = 24 * 60 * 60

// days are the newest samples of several nodes, in order. The zero value is ready. It is safe for
// concurrent use.
type days struct {
	mu   sync.Mutex
	list map[string][]sample
}

// add adds the samples that are later than those that the node has. It drops what is more than a
// day from now, so that a wrong clock does not stretch the plots of all nodes.
func (d *days) add(node string, now int64, more []sample) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.list == nil {
		d.list = map[string][]sample{}
	}
	list := d.list[node]
	for _, s := range more {
		if s.at > now-day && s.at < now+day && (len(list) == 0 || s.at > list[len(list)-1].at) {
			list = append(list, s)
		}
	}
	for len(list) > 0 && list[0].at <= now-day {
		list = list[1:]
	}
	d.list[node] = list
}

// of returns the samples of a node. The caller must not change them.
func (d *days) of(node string) []sample {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.list[node]
}
