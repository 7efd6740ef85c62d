package snapshots

import (
	"bytes"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

const (
	newestName = "snapshot_115_116.committed"
	newestPart = "snapshot_115_116"
)

var errLost = errors.New("the link is down")

// Each transfer breaks after 5,000 bytes. Then a dial fails, and no node answers for ten rounds.
func TestADownloadOutlastsOutages(t *testing.T) {
	c, o, _ := trio(t)
	silentRounds, received := 0, 0
	o.cut = func(attempt int, b []byte) ([]byte, error) {
		if attempt%2 == 0 {
			silentRounds = 10
			return nil, errLost
		}
		if received += min(len(b), 5000); len(b) > 5000 {
			return b[:5000], errLost
		}
		return b, nil
	}
	o.offers = func(list []Offer) ([]Offer, error) {
		if silentRounds--; silentRounds >= 0 {
			return nil, errLost
		}
		return list, nil
	}
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 115, "chosen")
	fixture.Equal(t, len(o.sent) > 4*c.Attempts, true, "transfers:", len(o.sent))
	fixture.Equal(t, received, len(o.files[newestName]), "bytes received")
}

// A pending node is trusted during its download, or starts again. A newer snapshot has come since.
func TestAnotherChooserGoesOnWithADownload(t *testing.T) {
	c, o, _ := trio(t)
	next := *c
	ctx, cancel := context.WithCancel(t.Context())
	o.cut = func(_ int, b []byte) ([]byte, error) {
		cancel()
		return b[:20_000], ctx.Err()
	}
	fixture.Equal(t, seqnoOf(c.Choose(ctx, 70)), 0, "chosen")
	o.cut = nil
	fixture.Equal(t, seqnoOf(next.Choose(t.Context(), math.MaxUint64)), 70, "chosen")
	fixture.SlicesEqual(t, o.sent, []int64{0, 20_000})
}

func TestWhereADownloadGoesOn(t *testing.T) {
	_, recorded, _ := trio(t)
	whole := recorded.files[newestName]
	entry := int64(bytes.LastIndex(whole, []byte(`{"cert"`)))
	flipped := bytes.Clone(whole[:9000])
	flipped[8999] ^= 1
	for name, c := range map[string]struct {
		part []byte
		want []int64
	}{
		"a part":                      {whole[:9000], []int64{9000}},
		"no header":                   {whole[:3], []int64{0}},
		"a part of another receipt":   {append(whole[:entry:entry], "\xd2 and so on"...), []int64{entry}},
		"wrong bytes of another node": {flipped, []int64{9000, 0}},
		"more than is offered":        {bytes.Repeat([]byte{0xff}, len(whole)+1), []int64{0}},
	} {
		chooser, o, _ := trio(t)
		chooser.put(t, newestPart, c.part)
		fixture.Equal(t, seqnoOf(chooser.Choose(t.Context(), math.MaxUint64)), 115, name)
		fixture.SlicesEqual(t, o.sent, c.want)
		kept := fixture.File(t, filepath.Join(chooser.Dirs[0], newestName))
		fixture.Equal(t, bytes.Equal(kept, whole), true, name)
	}
}

// The only node that offers the newest snapshot cannot read its second part.
func TestADownloadThatStandsStillGivesWay(t *testing.T) {
	c, o, _ := trio(t)
	c.put(t, newestPart, o.files[newestName][:9000])
	o.cut = func(attempt int, b []byte) ([]byte, error) {
		if o.sent[attempt-1] > 0 {
			return nil, errLost
		}
		return b, nil
	}
	fixture.Equal(t, seqnoOf(c.Choose(t.Context(), math.MaxUint64)), 70, "chosen")
	fixture.SlicesEqual(t, o.sent, []int64{9000, 9000, 9000, 0})
}

func TestTwoCopiesAtOnceFetchOneFile(t *testing.T) {
	c, o, _ := trio(t)
	c.Turn = new(sync.Mutex)
	var both sync.WaitGroup
	for _, chooser := range []Chooser{*c, *c} {
		both.Go(func() {
			if err := chooser.Copy(t.Context(), 115); err != nil {
				t.Error(err)
			}
		})
	}
	both.Wait()
	fixture.SlicesEqual(t, o.sent, []int64{0})
}

func TestASnapshotStaysWhileItIsDownloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newPrunerFixture(t)
		k.MaxSnaps, k.Downloads = new(uint64(1)), &Downloads{}
		files := &Files{Dir: k.Snapshots, Downloads: k.Downloads}
		read := func(name string, toEnd bool) {
			file := fixture.Must(files.Open(name))(t)
			defer file.Close()
			at := map[bool]int64{true: file.Size - 1}[toEnd]
			fixture.Must(file.ReadAt(make([]byte, 1), at))(t)
		}
		for _, entry := range fixture.Must(os.ReadDir(k.Snapshots))(t) {
			read(entry.Name(), false)
		}
		k.Prune(t.Context())
		fixture.Equal(t, k.count(k.Snapshots), 1+maxHeld, "files, while all are being read")
		read("snapshot_70_71.committed", true)
		k.Prune(t.Context())
		fixture.Equal(t, k.count(k.Snapshots), 2, "files, after one download has ended")
		time.Sleep(downloadPause)
		k.Prune(t.Context())
		fixture.Equal(t, k.count(k.Snapshots), 1, "files, after the other was given up")
	})
}
