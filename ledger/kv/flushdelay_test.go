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
