package hardware

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"os"
	"slices"
	"time"

	"concordat/node/host/metrics"
)

// Calibration has the best times of the machine, in microseconds.
type Calibration struct {
	Sign  float64 // on P-384
	Fsync float64
	// Count is the time that counting and measuring one response adds to a request.
	Count float64
}

// Floor returns the least possible time of a commit: two signatures and one fsync, one after
// another.
func (c Calibration) Floor() float64 { return 2*c.Sign + c.Fsync }

const calibrationRounds = 50

// Calibrate takes some 30 ms.
func Calibrate() (Calibration, error) {
	var c Calibration
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		return c, err
	}
	digest := make([]byte, 32)
	if c.Sign, err = medianMicros(func() error {
		_, err := ecdsa.SignASN1(rand.Reader, key, digest)
		return err
	}); err != nil {
		return c, err
	}
	f, err := os.CreateTemp("", "concordat-fsync-")
	if err != nil {
		return c, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	c.Fsync, err = medianMicros(func() error {
		if _, err := f.Write(make([]byte, 4096)); err != nil {
			return err
		}
		return f.Sync()
	})
	if err != nil {
		return c, err
	}
	c.Count, err = medianMicros(countResponses)
	c.Count /= countBatch
	return c, err
}

// countBatch is the number of responses that are counted at once, because one takes too little
// time.
const countBatch = 1000

// countResponses does what a node does for each request that is not pipelined, again and again.
func countResponses() error {
	var answers metrics.Answers
	for range countBatch {
		began := metrics.Now()
		answers.Add(200, metrics.Now()-began)
	}
	return nil
}

func medianMicros(f func() error) (float64, error) {
	var times []time.Duration
	for range calibrationRounds {
		started := time.Now()
		if err := f(); err != nil {
			return 0, err
		}
		times = append(times, time.Since(started))
	}
	slices.Sort(times)
	return float64(times[len(times)/2].Nanoseconds()) / 1000, nil
}
