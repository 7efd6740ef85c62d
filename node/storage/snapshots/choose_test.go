package snapshots

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// fakeSource implements Source with the recorded snapshots of a service.
type fakeSource struct {
	files  map[string][]byte
	begins ledger.Seqno
	offers func([]Offer) ([]Offer, error)
	cut    func(attempt int, b []byte) ([]byte, error)
	asked  int     // number of calls of Offers
	sent   []int64 // the offset of each call of Bytes
}

func (o *fakeSource) Offers(_ context.Context, notAfter ledger.Seqno) (list []Offer, err error) {
	o.asked++
	for name, b := range o.files {
		if n, _ := snapshot.ParseName(name); n.Seqno <= notAfter {
			list = append(list, Offer{
				Name: name, Size: int64(len(b)), From: "them", Begins: o.begins,
			})
		}
	}
	if o.offers != nil {
		return o.offers(list)
	}
	return list, nil
}

func (o *fakeSource) Fetch(_ context.Context, offer Offer, offset int64,
	f func([]byte) error) (err error) {
	o.sent = append(o.sent, offset)
	b := o.files[offer.Name][offset:]
	if o.cut != nil {
		b, err = o.cut(len(o.sent), b)
	}
	for len(b) > 0 {
		n := min(len(b), 10_000)
		if err := f(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return err
}

// trio returns a Chooser without snapshots, and other nodes with four recorded ones.
func trio(t *testing.T) (*Chooser, *fakeSource, *bytes.Buffer) {
	service := fixture.Dir(t, "ccf-services", "trio_log")
	o := &fakeSource{files: map[string][]byte{}, begins: 1}
	for _, name := range []string{
		"snapshot_115_116.committed", "snapshot_15_16.committed", "snapshot_52_53.committed",
		"snapshot_70_71.committed",
	} {
		o.files[name] = fixture.File(t, filepath.Join(service, "snapshots", name))
	}
	log := &bytes.Buffer{}
	return &Chooser{
		Dirs: []string{filepath.Join(t.TempDir(), "snapshots")},
		Services: []*x509.Certificate{certAt(t,
			filepath.Join(service, "common", "service_cert.pem"))},
		Source: o, Attempts: 3, Interval: time.Millisecond,
		Log: slog.New(slog.NewTextHandler(log, nil)),
	}, o, log
}

func (c *Chooser) put(t *testing.T, name string, b []byte) {
	t.Helper()
	fixture.Check(t, errors.Join(os.MkdirAll(c.Dirs[0], 0o755),
		os.WriteFile(filepath.Join(c.Dirs[0], name), b, 0o600)))
}

func seqnoOf(c *Choice) ledger.Seqno {
	if c == nil {
		return 0
	}
	return c.Name.Seqno
}

func TestTheNewestUsableIsFetchedAndKept(t *testing.T) {
	c, o, log := trio(t)
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), 114)), 70, "up to 114")
	if got := seqnoOf(c.Choose(t.Context(), 70)); got != 70 || o.asked != 1 {
		t.Errorf("what is there already: %d, others were asked %d times", got, o.asked)
	}
	b, err := os.ReadFile(filepath.Join(c.Dirs[0], "snapshot_70_71.committed"))
	if err != nil || !bytes.Equal(b, o.files["snapshot_70_71.committed"]) {
		t.Errorf("kept: %d bytes, %v", len(b), err)
	}
	// A snapshot that is only a little newer is not fetched, unless no node has the ledger between.
	if got := seqnoOf(c.Choose(t.Context(), math.MaxUint64)); got != 70 || len(o.sent) != 1 {
		t.Errorf("a newer one: %d, after %v", got, o.sent)
	}
	o.begins = 116
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 115, "one that is needed")
	if strings.Contains(log.String(), "WARN") {
		t.Errorf("log: %s", log)
	}
}

// TestWhatADeadNodeLeftIsNotInTheWay: a node ended while it wrote a fetched snapshot. The next one
// fetches the same snapshot again, and keeps it.
func TestWhatADeadNodeLeftIsNotInTheWay(t *testing.T) {
	c, o, log := trio(t)
	const newest = "snapshot_115_116.committed"
	c.put(t, strings.TrimSuffix(newest, ".committed"), o.files[newest][:9000])
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 115, "chosen")
	b, err := os.ReadFile(filepath.Join(c.Dirs[0], newest))
	if err != nil || !bytes.Equal(b, o.files[newest]) {
		t.Errorf("kept: %d bytes, %v\n%s", len(b), err, log)
	}
	if list, _ := os.ReadDir(c.Dirs[0]); len(list) != 1 {
		t.Errorf("%d files are left", len(list))
	}
}

// A pending node knows only the present service, and may have snapshots from before a recovery.
func TestASnapshotOfAnEarlierServiceIsNoWarning(t *testing.T) {
	c, o, log := trio(t)
	c.LacksEarlier = true
	c.put(t, "snapshot_122_123.committed", fixture.File(t, fixture.Dir(t,
		"ccf-services", "solo_js", "snapshots", "snapshot_122_123.committed")))
	c.put(t, "snapshot_70_71.committed", o.files["snapshot_70_71.committed"][:9000])
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 115, "chosen")
	fixture.Contains(t, log.String(), `INFO msg="a snapshot is not proven by the present service`)
	fixture.Equal(t, strings.Count(log.String(), "WARN"), 1, "the damaged one warns", log)
}

func TestSnapshotsOfEarlierServicesAreFetchedOnlyWithTheirCertificate(t *testing.T) {
	c, o, log := trio(t)
	o.offers = func(list []Offer) ([]Offer, error) {
		for i := range list {
			list[i].Earlier = true
		}
		return list, nil
	}
	previous := c.Services[0]
	c.Services = []*x509.Certificate{certAt(t,
		fixture.Dir(t, "ccf-services", "solo_js", "common", "service_cert.pem"))}
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 0, "chosen")
	fixture.Equal(t, len(o.sent), 0, "fetches", log)
	c.Services = append(c.Services, previous)
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 115, "chosen in a recovery")
}

// Each kind of unusable snapshot leads to one warning.
func TestUnusableSnapshots(t *testing.T) {
	c, o, log := trio(t)
	foreign := fixture.File(t, fixture.Dir(t,
		"ccf-services", "solo_js", "snapshots", "snapshot_122_123.committed"))
	flipped := bytes.Clone(o.files["snapshot_115_116.committed"])
	flipped[len(flipped)/3] ^= 1
	c.put(t, "snapshot_122_123.committed", foreign)
	c.put(t, "snapshot_115_116.committed", flipped)
	c.put(t, "snapshot_70_71.committed", o.files["snapshot_70_71.committed"][:9000])
	c.put(t, "snapshot_52_54.committed", o.files["snapshot_52_53.committed"])
	c.put(t, "snapshot_15_16.committed", o.files["snapshot_15_16.committed"])
	o.begins = 100
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 115, "chosen")
	for _, text := range []string{
		"snapshot_122_123.committed", "snapshot_115_116.committed", "snapshot_70_71.committed",
		"snapshot_52_54.committed",
	} {
		fixture.Equal(t, strings.Count(log.String(),
			"a snapshot cannot be used; trying the next one, or else the whole ledger\" file="+filepath.Join(c.Dirs[0], text)), 1, text, "warnings", log)
	}
	if b, err := os.ReadFile(filepath.Join(c.Dirs[0], "snapshot_115_116.committed")); err != nil ||
		!bytes.Equal(b, o.files["snapshot_115_116.committed"]) {
		t.Errorf("the damaged one is not replaced: %v", err)
	}
	if b, err := os.ReadFile(filepath.Join(c.Dirs[0],
		"snapshot_115_116.committed"+chunk.UnusableSuffix)); err != nil || !bytes.Equal(b, flipped) {
		t.Errorf("the damaged one is gone: %v", err)
	}
}

// Lets other nodes offer and send wrong things.
func TestPeersAreNotTrusted(t *testing.T) {
	const newest = "snapshot_115_116.committed"
	for name, c := range map[string]struct {
		spoil func(c *Chooser, o *fakeSource)
		want  ledger.Seqno
		log   string
	}{
		"another service": {func(c *Chooser, _ *fakeSource) { c.Services = nil }, 0, "no identity"},
		"flipped": {func(_ *Chooser, o *fakeSource) {
			o.files[newest][9999] ^= 1
		}, 70, newest},
		"shorter": {func(_ *Chooser, o *fakeSource) {
			o.cut = func(_ int, b []byte) ([]byte, error) { return b[:len(b)/2], nil }
		}, 0, "were offered"},
		"longer": {func(_ *Chooser, o *fakeSource) {
			o.cut = func(_ int, b []byte) ([]byte, error) { return append(bytes.Clone(b), 1), nil }
		}, 0, "longer than the size"},
		"lost once": {func(_ *Chooser, o *fakeSource) {
			o.cut = func(attempt int, b []byte) ([]byte, error) {
				if attempt == 1 {
					return b[:20_000], errors.New("lost")
				}
				return b, nil
			}
		}, 115, ""},
		"too long": {func(c *Chooser, o *fakeSource) { c.MaxSize = int64(len(o.files[newest])) - 1 }, 15, "more than the limit"},
		"huge": {func(_ *Chooser, o *fakeSource) {
			o.offers = func(l []Offer) ([]Offer, error) {
				for i := range l {
					l[i].Size = math.MaxInt64
				}
				return l, nil
			}
		}, 0, "more than the limit"},
		"names": {func(_ *Chooser, o *fakeSource) {
			o.offers = func(l []Offer) ([]Offer, error) {
				for i := range l {
					l[i].Name = []string{
						"../../x", "snapshot_200_201", "snapshot_0200_201.committed", "",
					}[i]
				}
				return l, nil
			}
		}, 0, ""},
		"renamed": {func(_ *Chooser, o *fakeSource) {
			o.files["snapshot_114_116.committed"] = o.files[newest]
			delete(o.files, newest)
		}, 70, "it is of 115"},
		"no answer": {func(_ *Chooser, o *fakeSource) {
			o.offers = func([]Offer) ([]Offer, error) { return nil, errors.New("nobody there") }
		}, 0, ""},
		"not opened": {func(c *Chooser, _ *fakeSource) {
			c.Open = func(*Loaded) (*snapshot.MapReader, error) {
				return nil, errors.New("no secret")
			}
		}, 0, "no secret"},
	} {
		ch, o, log := trio(t)
		c.spoil(ch, o)
		fixture.Equal(t, seqnoOf(ch.Choose(t.Context(), math.MaxUint64)), c.want, name, "is chosen")
		if !strings.Contains(log.String(), c.log) {
			t.Errorf("%s: no word of %q:\n%s", name, c.log, log)
		}
		if name == "no answer" && o.asked != ch.Attempts {
			t.Errorf("asked %d times", o.asked)
		}
		if name == "lost once" && (len(o.sent) != 2 || o.sent[1] != 20_000) {
			t.Errorf("a transfer goes on at %v", o.sent)
		}
		entries, _ := os.ReadDir(ch.Dirs[0])
		fixture.Equal(t, len(entries), map[bool]int{true: 1, false: 0}[c.want > 0],
			name, "files are kept")
	}
}

// The file of a snapshot that snapshots.directory cannot take is open and has no name.
func TestASnapshotIsUsedThatCannotBeKept(t *testing.T) {
	c, _, log := trio(t)
	c.Dirs[0] = filepath.Join(fixture.Save(t, "file", []byte("x")), "below")
	c.SpareDir = t.TempDir()
	choice := c.Choose(t.Context(), math.MaxUint64)
	fixture.Equal(t, seqnoOf(choice), 115, "chosen")
	defer choice.Close()
	fixture.Check(t, choice.Fill(kv.NewMemory(), nil))
	fixture.Contains(t, log.String(), "cannot be kept")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(c.SpareDir))(t)), 0, "files are left")
}

func TestNothingIsFetchedAfterTheEnd(t *testing.T) {
	c, o, _ := trio(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := c.Choose(ctx, math.MaxUint64); got != nil {
		t.Errorf("after the end: %v", got.Name)
	}
	if len(o.sent) != 0 {
		t.Error("fetched after the end")
	}
}
