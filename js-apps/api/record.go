package api

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"concordat/js-apps/runtime"
)

// Record makes a governance script repeatable. The script takes the time and random values from
// Inputs. What it needs and Inputs lack is made and added. So a later run with the same Inputs,
// arguments and tables has the same result, unless one of the two is Aborted.
type Record struct {
	// Now is the clock for a missing time.
	Now func() time.Time
	// Replay: a missing seed stays empty, so that every replay sees the same numbers.
	Replay bool
	// KeepsSecrets: the script can write, so it may store a public or a wrapped key and rely on the
	// rest being lost. Keys that it generates are not recorded, nor is any result after them.
	KeepsSecrets bool
	Inputs       Inputs
	// Usage describes the last run.
	Usage Usage
}

// Inputs are all that a governance script learns from its machine. None of it is secret.
type Inputs struct {
	// Time is the first reading of the clock, in milliseconds since 1970.
	Time *int64
	// Seed determines the results of Math.random.
	Seed []byte
	// Results are those of randomized functions of ccf.crypto, in the order of the calls. They
	// cannot come from the seed, because Go's cryptography uses only the system's random numbers.
	Results [][]byte
	// WholeValues: the script passed a value that earlier releases cut at a NUL, or took in spite
	// of its type, and this node did not.
	WholeValues bool
}

// usesLegacyValues reports whether a value is converted as earlier releases and CCF 7.0.0 did. That
// is so in the replay of a script that such a node ran. Call it only where the two ways differ: it
// adds to the record.
func usesLegacyValues(i *runtime.Isolate) bool {
	it, _ := i.State.(*interpreter) // nil while modules are only compiled
	if it == nil || it.call == nil || it.call.host.Record == nil {
		return false
	}
	it.impure = true // the result depends on the record, so it must not be cached
	r := it.call.host.Record
	if !r.Replay {
		r.Inputs.WholeValues = true
	}
	return !r.Inputs.WholeValues
}

// Usage describes one run of a governance script.
type Usage struct {
	runtime.Usage
	Duration time.Duration
	// Unrecorded: the script asked for an input that Inputs lacked.
	Unrecorded bool
	// Secret: it generated a key that is not recorded, so another run gets another one.
	Secret bool
	// LocalTime: it used a function whose result would depend on a time zone.
	LocalTime bool
}

// Limits of Inputs.
const (
	seedBytes      = 16
	maxResultBytes = 256 << 10
)

// inputCursor is how far a call has used its Inputs.
type inputCursor struct {
	randoms              uint64
	elapsed              time.Duration
	results, resultBytes int
}

// StepTime is about the time of a step in a plain loop.
const StepTime = 40 * time.Nanosecond

// clockTick is how far the recorded clock advances with each reading, which costs the steps of that
// time. So a script that waits for the clock ends, or reaches its limit, as with a real one.
const clockTick = 100 * time.Microsecond

// scriptTime returns the time that the script sees.
func scriptTime(i *runtime.Isolate) time.Time {
	c := owningInterpreter(i).call
	r := c.host.Record
	if r == nil && c.host.Clock != nil {
		return c.host.Clock()
	}
	if r == nil {
		return time.Now()
	}
	if r.Inputs.Time == nil {
		ms := r.Now().UnixMilli()
		r.Inputs.Time, r.Usage.Unrecorded = &ms, true
	}
	now := time.UnixMilli(*r.Inputs.Time).Add(c.cursor.elapsed)
	c.cursor.elapsed += clockTick
	i.AddUsage(runtime.Usage{Steps: uint64(clockTick / StepTime)})
	return now
}

// nextSeededRandom returns the next random bits of a call that has a Record: SHA-256 of seed and
// counter.
func (c *callState) nextSeededRandom() uint64 {
	r := c.host.Record
	if r.Inputs.Seed == nil {
		r.Usage.Unrecorded = true
		if !r.Replay {
			r.Inputs.Seed = make([]byte, seedBytes)
			_, _ = rand.Read(r.Inputs.Seed) // it never fails
		}
	}
	var block [seedBytes + 8]byte
	copy(block[:seedBytes], r.Inputs.Seed)
	binary.BigEndian.PutUint64(block[seedBytes:], c.cursor.randoms)
	c.cursor.randoms++
	digest := sha256.Sum256(block[:])
	return binary.BigEndian.Uint64(digest[:])
}

// recordOrReplay returns the recorded result in the place of a random one, or records that. !ok
// means that an exception is pending.
func recordOrReplay(i *runtime.Isolate, made []byte) (result []byte, ok bool) {
	c := owningInterpreter(i).call
	r := c.host.Record
	if r == nil || r.Usage.Secret {
		return made, true
	}
	// A recorded result may exceed the limit: earlier releases let the last one pass. After a
	// refusal no further one is made, so that a replay cannot take it for the refused one.
	isNew := c.cursor.results == len(r.Inputs.Results)
	if isNew && c.cursor.resultBytes+len(made) > maxResultBytes {
		c.cursor.resultBytes += len(made)
	}
	if c.cursor.resultBytes > maxResultBytes {
		i.Throw(runtime.RangeError, "A governance script may make "+itoa(maxResultBytes)+
			" bytes of keys and signatures")
		return nil, false
	}
	if isNew {
		r.Inputs.Results, r.Usage.Unrecorded = append(r.Inputs.Results, made), true
	}
	result = r.Inputs.Results[c.cursor.results]
	c.cursor.results++
	c.cursor.resultBytes += len(result)
	return result, true
}

// noteGeneratedKey keeps a new key off the record of a script that keeps secrets.
func noteGeneratedKey(i *runtime.Isolate) {
	if r := owningInterpreter(i).call.host.Record; r != nil && r.KeepsSecrets {
		r.Usage.Secret = true
	}
}

// recordedBufferOrThrow is bufferOrThrow for a result that differs from call to call.
func recordedBufferOrThrow(i *runtime.Isolate) func([]byte, error) runtime.Value {
	return func(b []byte, err error) runtime.Value {
		if err != nil {
			return throwCrypto(i, err)
		}
		b, ok := recordOrReplay(i, b)
		if !ok {
			return runtime.Exception
		}
		return i.NewBuffer(b)
	}
}

// cryptoResultConverter returns the conversion for the result of an algorithm that signs or wraps.
func cryptoResultConverter(i *runtime.Isolate, algorithm string) func([]byte, error) runtime.Value {
	switch algorithm {
	case "HMAC", "EdDSA", "AES-KWP": // a replay can compute these
		return bufferOrThrow(i)
	}
	return recordedBufferOrThrow(i)
}
