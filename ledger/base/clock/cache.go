package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// sharedCache is the cache of Recent, nil for none.
var sharedCache atomic.Pointer[readingCache]

// Recent returns a reading of Now. After CacheReadings it may be one step old, and older while the
// process gets no processor. That suits metrics, logs and idle timeouts, but no limit of a script.
func Recent() time.Duration {
	if c := sharedCache.Load(); c != nil {
		return c.currentReading()
	}
	return Now()
}

// CacheReadings makes Recent read the clock once in a CoarseStep, if the system's clock is finer.
// Under EGo it is finer exactly if each reading leaves the enclave.
func CacheReadings() {
	if first, second, third := Now(), Now(), Now(); first == second || second == third {
		return
	}
	c := &readingCache{read: Now}
	expiry := time.AfterFunc(CoarseStep, c.expire)
	c.scheduleExpiry = func() { expiry.Reset(CoarseStep) }
	sharedCache.Store(c)
}

// readingCache keeps a reading until it expires. It does nothing while no reading is wanted.
type readingCache struct {
	read           func() time.Duration
	scheduleExpiry func()

	mu      sync.Mutex   // orders readings, so that time does not go back
	reading atomic.Int64 // 0 for none
}

func (c *readingCache) currentReading() time.Duration {
	if r := c.reading.Load(); r != 0 {
		return time.Duration(r)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r := time.Duration(c.reading.Load())
	if r == 0 {
		r = c.read()
		c.reading.Store(int64(r))
		c.scheduleExpiry()
	}
	return r
}

func (c *readingCache) expire() { c.reading.Store(0) }
