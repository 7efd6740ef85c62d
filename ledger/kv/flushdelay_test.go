package kv

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlySmallCommitsShareAFlush(t *testing.T) {
	const commits = 5
	for size, want := range map[int]int{1: 2, smallFlushBytes: commits} {
		synctest.Test(t, func(t *testing.T) {
			base := &signalBase{NewMemBase(), make(chan int, commits)}
			d := &driver{Store: New(base, Options{}), t: t, view: 2}
			d.Start()
			defer d.Close()
			for range commits {
				d.put("m", "k", strings.Repeat("v", size))
				d.Commit(d.Head().Seqno)
				synctest.Wait()
			}
			time.Sleep(flushDelay)
			synctest.Wait()
			if len(base.written) != want || d.Stats().Flushed != commits {
				t.Errorf("%d bytes: %d batches, want %d: %+v", size, len(base.written), want, d.Stats())
			}
		})
	}
}
