package kv

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlySmallCommitsShareAFlush(t *testing.T) {
	const commits = 5
	for _, c := range []struct {
		size    int
		counts  bool
		batches int
	}{{1, false, 2}, {1, true, commits}, {smallFlushBytes, false, commits}} {
		synctest.Test(t, func(t *testing.T) {
			base := &signalBase{NewMemBase(), make(chan int, commits)}
			d := &driver{Store: New(base, Options{}), t: t, view: 2}
			d.Start()
			defer d.Close()
			for range commits {
				if c.counts {
					tx := d.Begin()
					tx.Map("m").Size()
					tx.Release()
				}
				d.put("m", "k", strings.Repeat("v", c.size))
				d.Commit(d.Head().Seqno)
				synctest.Wait()
			}
			time.Sleep(flushDelay)
			synctest.Wait()
			if len(base.written) != c.batches || d.Stats().Flushed != commits {
				t.Errorf("%+v: %d batches: %+v", c, len(base.written), d.Stats())
			}
		})
	}
}

// indebtedBase asks for a pause after each write.
type indebtedBase struct{ *MemBase }

func (indebtedBase) WriteDelay() time.Duration { return time.Hour }

// During a pause the overlay grows, which slows writers. Closing does not wait for its end.
func TestTheFlusherPausesForItsBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &driver{Store: New(indebtedBase{NewMemBase()}, Options{}), t: t, view: 2}
		d.Start()
		for range 3 {
			d.put("m", "k", "v")
			d.Commit(d.Head().Seqno)
			time.Sleep(time.Minute)
		}
		if b := d.Backlog(); b.Flushed != 1 || b.OverlayBytes == 0 {
			t.Errorf("during the pause: %+v", b)
		}
		time.Sleep(time.Hour)
		before := time.Now()
		if err := d.Close(); err != nil || d.Backlog().Flushed != 3 || time.Since(before) > 0 {
			t.Errorf("after the pause: %+v, closed in %s: %v", d.Backlog(), time.Since(before), err)
		}
	})
}
