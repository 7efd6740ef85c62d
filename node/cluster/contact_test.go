package cluster

import (
	"errors"
	"testing"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// life is a node that looks at its service every second. Two seconds alone are too long.
type life struct {
	contact
	now time.Time
}

// newLife returns a node with which all was well for ten seconds.
func newLife() *life {
	l := &life{contact: contact{limit: 2 * time.Second}, now: time.Unix(9, 0)}
	l.goOn(10, well)
	return l
}

// goOn lets some seconds pass. It reports whether the node found that it was removed.
func (l *life) goOn(seconds int, s sight) (removed bool) {
	for range seconds {
		l.now = l.now.Add(time.Second)
		s.at = l.now
		removed = removed || l.look(s)
	}
	return removed
}

var (
	well    = sight{primary: true}
	cutOff  = sight{}
	refused = sight{refused: true}
)

func TestANodeThatWasRemovedWhileItStoodStill(t *testing.T) {
	l := newLife()
	l.now = l.now.Add(time.Minute) // the process was stopped
	// what its sockets still had: messages of the primary, and perhaps its own retirement
	if l.goOn(1, sight{primary: true, retired: true}) {
		t.Error("it ends before anybody says that it was removed")
	}
	if !l.goOn(1, sight{primary: true, retired: true, refused: true}) {
		t.Error("it goes on")
	}
}

func TestANodeThatWasRemovedWhileItWasCutOff(t *testing.T) {
	l := newLife()
	l.goOn(1, cutOff)
	if l.alone.Load() {
		t.Error("it is alone at once")
	}
	if l.goOn(10, cutOff) || !l.alone.Load() {
		t.Error("without a primary it is ready, or ends")
	}
	if !l.goOn(1, refused) {
		t.Error("it goes on")
	}
}

// TestANodeThatWasRemovedInOrder: its operator stops it, when no other node needs its ledger any
// more.
func TestANodeThatWasRemovedInOrder(t *testing.T) {
	l := newLife()
	l.goOn(1, sight{primary: true, retired: true})
	if l.goOn(100, sight{retired: true, refused: true}) {
		t.Error("it ends by itself")
	}
	if !l.alone.Load() {
		t.Error("it is still ready")
	}
}

// A pause has no consequences later.
func TestANodeThatComesBack(t *testing.T) {
	for name, pause := range map[string]func(*life){
		"stood still": func(l *life) { l.now = l.now.Add(time.Minute) },
		"cut off":     func(l *life) { l.goOn(60, cutOff) },
	} {
		l := newLife()
		pause(l)
		l.goOn(10, well)
		if l.alone.Load() {
			t.Errorf("%s: it is alone for ever", name)
		}
		l.goOn(1, sight{primary: true, retired: true})
		if l.goOn(10, sight{retired: true, refused: true}) {
			t.Errorf("%s: a removal long after that ends it", name)
		}
	}
}

// TestARemovalThatAnElectionUndid does not count as one that the node saw.
func TestARemovalThatAnElectionUndid(t *testing.T) {
	l := newLife()
	l.goOn(1, sight{primary: true, retired: true})
	l.goOn(10, well)
	l.now = l.now.Add(time.Minute) // it stood still, and was removed meanwhile
	if !l.goOn(2, sight{primary: true, refused: true}) {
		t.Error("it goes on")
	}
}

func TestWhoSaysThatANodeWasRemoved(t *testing.T) {
	says := func(r channel.Reason) error {
		return &channel.Fault{Reason: channel.ReasonByPeer, Err: errors.New("no"), Said: r}
	}
	retired, unknown := says(channel.ReasonRetired), says(channel.ReasonUnknown)
	for name, c := range map[string]struct {
		others []string
		said   map[string]error
		want   bool
	}{
		"nobody":             {[]string{"a", "b"}, nil, false},
		"one has read it":    {[]string{"a", "b"}, map[string]error{"b": retired}, true},
		"one that lags":      {[]string{"a", "b"}, map[string]error{"b": unknown}, false},
		"all others":         {[]string{"a", "b"}, map[string]error{"a": unknown, "b": unknown}, true},
		"the only other one": {[]string{"a"}, map[string]error{"a": unknown}, true},
		"half of the group":  {[]string{"a", "b", "c"}, map[string]error{"a": unknown, "b": unknown}, false},
		"another reason":     {[]string{"a"}, map[string]error{"a": says(channel.ReasonForbidden)}, false},
		"no connection":      {[]string{"a"}, map[string]error{"a": errors.New("refused")}, false},
		"a node of the past": {[]string{"a"}, map[string]error{"b": retired}, false},
		"this node's own fault": {
			[]string{"a"}, map[string]error{"a": &channel.Fault{
				Reason: channel.ReasonRetired, Err: errors.New("no"),
			}}, false,
		},
	} {
		var r refusals
		for id, err := range c.said {
			r.dialed(id, err)
		}
		fixture.Equal(t, r.removed(c.others), c.want, name)
		for id := range c.said {
			r.dialed(id, nil)
		}
		if r.removed(c.others) {
			t.Errorf("%s: a connection does not clear it", name)
		}
	}
}

// TestWhatNodesAtTheOldAddressesSay counts like the word of the others, if they are of the service.
func TestWhatNodesAtTheOldAddressesSay(t *testing.T) {
	service := pki.Service(t, keys.Days(time.Now(), 1)).Cert
	says := func(id string, why channel.Reason) error {
		by := &channel.Remote{NodeID: id, Endorsed: service} // it has the service's signature
		if id == "stranger" {
			by.Endorsed = nil
		}
		return &channel.Fault{Reason: channel.ReasonByPeer, Said: why, By: by}
	}
	const retired, unknown = channel.ReasonRetired, channel.ReasonUnknown
	for name, c := range map[string]struct {
		answers []error
		want    bool
	}{
		"one has read it":       {[]error{errors.New("refused"), says("x", retired)}, true},
		"both forgot it":        {[]error{says("x", unknown), says("y", unknown)}, true},
		"one that lags":         {[]error{says("x", unknown), nil}, false},
		"one at both addresses": {[]error{says("x", unknown), says("x", unknown)}, false},
		"not of the service":    {[]error{says("stranger", retired)}, false},
		"connected meanwhile":   {[]error{says("a", unknown), says("b", unknown)}, false},
	} {
		var r refusals
		r.knocked(c.answers, service)
		fixture.Equal(t, r.removed([]string{"a", "b"}), c.want, name)
		if r.knocked(nil, service); r.removed([]string{"a", "b"}) {
			t.Errorf("%s: it is never forgotten", name)
		}
	}
}
