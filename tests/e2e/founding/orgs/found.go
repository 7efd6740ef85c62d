package orgs

import (
	"fmt"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// founding is what the options of Found set.
type founding struct {
	founders []*Org
	flags    string
	start    func(*Org)
}

// Option changes a founding.
type Option func(*founding)

// By names the founders, which come from one call of New. The first one runs `init service`.
func By(founders ...*Org) Option { return func(f *founding) { f.founders = founders } }

// WithFlags adds flags to `init service`.
func WithFlags(flags string) Option { return func(f *founding) { f.flags = flags } }

// WithStart starts each founder's node and follower in another way, once its folder is written.
func WithStart(start func(*Org)) Option { return func(f *founding) { f.start = start } }

// WithUp has each founder run `concordat up`.
func WithUp() Option { return WithStart((*Org).StartUp) }

// Found founds a service that a majority of its founders can recover, and waits until all their
// followers follow it. It returns the founders: alice, bob and carol, unless By names others.
func Found(t testing.TB, options ...Option) []*Org {
	t.Helper()
	f := founding{start: (*Org).Boot}
	for _, apply := range options {
		apply(&f)
	}
	if f.founders == nil {
		f.founders = New(t, "alice", "bob", "carol")
	}
	line := fmt.Sprintf("concordat init service --threshold %d %s", len(f.founders)/2+1, f.flags)
	for _, o := range f.founders {
		o.runLine("concordat init member " + o.Name)
		line += fmt.Sprintf(" ../%s/%[1]s.card", o.Name)
	}
	for _, o := range f.founders {
		o.runLine(line + " --address " + o.Address)
		f.start(o)
		line = "concordat join ../" + f.founders[0].Name + "/service.invitation"
	}
	for _, o := range f.founders {
		o.Follower.WaitOutput("Clients trust ca_cert.pem")
		o.WaitFollowing()
		c := o.Client()
		fixture.Check(t, service.CheckEngine(t.Context(), c), o.Name)
		c.Close()
	}
	return f.founders
}

// FoundAlone is Found for alice alone, who runs `concordat up`.
func FoundAlone(t testing.TB) *Org {
	t.Helper()
	return Found(t, By(New(t, "alice")...), WithUp())[0]
}
