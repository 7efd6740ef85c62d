package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// shared is the cache of Recent, nil for none.
var shared atomic.Pointer[cache]

// Recent returns a reading of Now. After CacheReadings it may be one step old, and older while the
// process gets no processor. That suits metrics, logs and idle timeouts, but no limit of a script.
func Recent() time.Duration {
	if c := shared.Load(); c != nil {
		return c.get()
	}
	return Now()
}

// CacheReadings makes Recent read the clock once in a CoarseStep, if the system's clock is finer.
// Under EGo it is finer exactly if each reading leaves the enclave.
func CacheReadings() {
	if first, second, third := Now(), Now(), Now(); first == second || second == third {
		return
	}
	c := &cache{read: Now}
	expiry := time.AfterFunc(CoarseStep, c.expire)
	c.scheduleExpiry = func() { expiry.Reset(CoarseStep) }
	shared.Store(c)
}

// cache keeps a reading until it expires. It does nothing while no reading is wanted.
type cache struct {
	read           func() time.Duration
	scheduleExpiry func()

	mu      sync.Mutex   // orders readings, so that time does not go back
	reading atomic.Int64 // 0 for none
}

func (c *cache) get() time.Duration {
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

func (c *cache) expire() { c.reading.Store(0) }
