// Package waits has one function for each way to wait that the rule must find, and some that only
// seem to wait.
package waits

import (
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

type store struct {
	hooks    map[string][]func()
	sleep    func(time.Duration)
	meter    interface{ measure() }
	wake     chan int
	held     sync.Mutex
	released sync.RWMutex
	embedded struct{ sync.Mutex }
}

type loggingMeter struct{}

func (loggingMeter) measure() { slog.Info("measured") }

func (s *store) register(f func()) { s.hooks["m"] = append(s.hooks["m"], f) }

func newStore() *store {
	s := &store{sleep: time.Sleep, meter: loggingMeter{}}
	s.register(func() { os.Stat("file") })
	return s
}

func hookReadsFile(s *store) {
	for _, f := range s.hooks["m"] {
		f()
	}
}

func interfaceLogs(s *store) { s.meter.measure() }

func fieldSleeps(s *store) { s.sleep(1) }

func makeSleeper() (int, func()) { return 0, func() { time.Sleep(1) } }

func resultSleeps() {
	_, f := makeSleeper()
	f()
}

func callbackSleeps(list []int) int {
	return slices.IndexFunc(list, func(int) bool { time.Sleep(1); return true })
}

func deferredSleeps() { defer time.Sleep(1) }

func sends(s *store) { s.wake <- 1 }

func receives(s *store) int { return <-s.wake }

func selects(s *store) {
	select {
	case <-s.wake:
	case s.wake <- 1:
	}
}

func wakes(s *store) {
	select {
	case s.wake <- 1:
	default:
	}
}

func replies() {
	reply := make(chan int, 1)
	reply <- 1
}

func startsGoroutines(running *sync.WaitGroup) {
	go time.Sleep(1)
	running.Go(func() { time.Sleep(1) })
}

func others(s *store, early bool) {
	s.released.Lock()
	s.released.Unlock()
	s.held.Lock()
	if early {
		s.held.Unlock()
		os.Chdir("folder")
		return
	}
	os.Remove("file")
	s.held.Unlock()
	s.embedded.Lock()
	defer s.embedded.Unlock()
	os.Getwd()
}

func locksWhatOthersHold(s *store) { s.held.Lock() }

func locksWhatOthersRelease(s *store) { s.released.RLock() }

func locksEmbedded(s *store) { s.embedded.Lock() }
