// Package jobs keeps the calls that an application has scheduled, in private tables
// (docs/spec/time.md). Times are milliseconds since 1970. The package is pure.
package jobs

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
)

const (
	// Table has the jobs that have not run yet.
	Table = "ccf.internal.concordat.jobs"
	// RetriesTable has those that have failed.
	RetriesTable = Table + ".retries"
	// RecurringTable has the newest job of each recurring endpoint, by its path.
	RecurringTable = Table + ".recurring"
	// RoutesTable has, as keys, the path templates for which jobs were ever scheduled. A job's own
	// path is private, so these name it once its endpoint is gone.
	RoutesTable = Table + ".routes"
	// Policy is the authentication policy that admits only jobs.
	Policy = "scheduler"
)

// Limits of a job.
const (
	MaxPathBytes = 2 << 10
	MaxBodyBytes = 64 << 10
)

// The delay after a failure doubles between these, in milliseconds.
const (
	minBackoff = 1000
	maxBackoff = 3_600_000
)

// A key is the time, a digest of the value, and a number that tells equal jobs apart. So a replay
// makes the same key, and only equal jobs conflict. The key of a retry is its time and the job's
// ID. A value is the number of failures, the path, a line feed and the body.
const (
	timeBytes     = 8
	digestBytes   = 16
	keyBytes      = timeBytes + digestBytes + 8
	failuresBytes = 4
)

// Job is a scheduled POST.
type Job struct {
	Due      int64
	Path     string // without /app; it may have a query
	Body     []byte // JSON, or empty
	Failures uint32

	// Of a job that Next returned:
	Key     []byte
	table   string
	version ledger.Seqno
}

// New validates a job. One for a time before now, the time of its transaction, is due now.
func New(now, at time.Time, path string, body []byte) (Job, error) {
	needsEscape := func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }
	switch {
	case at.Before(time.UnixMilli(0)) || at.After(time.UnixMilli(txtime.Max)):
		return Job{}, errors.New("the time must be in the years 1970 to 9999")
	case !strings.HasPrefix(path, "/") || strings.ContainsFunc(path, needsEscape):
		return Job{}, errors.New("the path must begin with a slash, and be escaped as in a URL")
	case len(path) > MaxPathBytes || len(body) > MaxBodyBytes:
		return Job{}, fmt.Errorf("a job's path may have %d bytes, and its body %d: keep more in a table",
			MaxPathBytes, MaxBodyBytes)
	}
	due := at.Add(time.Millisecond - 1).UnixMilli() // never early
	return Job{Due: max(due, now.UnixMilli()), Path: path, Body: body}, nil
}

// ErrNoEndpoint refuses a job that could not run.
var ErrNoEndpoint = errors.New(`the path must be that of a POST endpoint that writes and has the policy "scheduler", without /app`)

// Add stores the job. The transaction must record a time that is no later than Due.
func (j Job) Add(tx *kv.Tx) { j.Insert(tx) }

// Insert is Add, and returns the job's ID.
func (j Job) Insert(tx *kv.Tx) ID {
	name := Table
	if j.Failures > 0 {
		name = RetriesTable
	}
	value := j.encodeValue()
	digest := sha256.Sum256(value)
	prefix := append(KeyBefore(j.Due), digest[:digestBytes]...)
	table, key := tx.Map(name), binary.BigEndian.AppendUint64(prefix, 0)
	if table.Has(key) {
		table.Range(kv.Range{Prefix: prefix, Reverse: true}, func(last, _ []byte) bool {
			number := binary.BigEndian.Uint64(last[len(prefix):])
			key = binary.BigEndian.AppendUint64(prefix, number+1)
			return false
		})
	}
	table.Put(key, value)
	return idOfRow(name, key)
}

func (j Job) encodeValue() []byte {
	value := binary.BigEndian.AppendUint32(nil, j.Failures)
	return append(append(append(value, j.Path...), '\n'), j.Body...)
}

// KeyBefore returns a key between the jobs of a time and all earlier ones.
func KeyBefore(millis int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(millis)) }

// Next returns the first job of a table after a key, which may be nil.
func Next(tx *kv.Tx, table string, after []byte) (j Job, ok bool) {
	m := tx.Map(table)
	m.Range(kv.Range{After: after}, func(key, value []byte) bool {
		j, ok = decodeRow(key, value)
		return !ok
	})
	if ok {
		j.table = table
		j.version, _ = m.Version(j.Key)
	}
	return j, ok
}

func decodeRow(key, value []byte) (j Job, ok bool) {
	if len(key) != keyBytes || len(value) < failuresBytes {
		return j, false
	}
	path, body, ok := bytes.Cut(value[failuresBytes:], []byte{'\n'})
	return Job{
		Due: int64(binary.BigEndian.Uint64(key)), Path: string(path), Body: bytes.Clone(body),
		Failures: binary.BigEndian.Uint32(value), Key: bytes.Clone(key),
	}, ok
}

// IsPending reports whether the job is still in its table. The transaction depends on that.
func (j Job) IsPending(tx *kv.Tx) bool {
	version, ok := tx.Map(j.table).Version(j.Key)
	return ok && version == j.version
}

// Remove takes the job out of its table.
func (j Job) Remove(tx *kv.Tx) { removeRow(tx, j.table, j.Key) }

// moveToRetries returns the key of the retry.
func (j Job) moveToRetries(tx *kv.Tx, now int64) []byte {
	j.Remove(tx)
	j.Due = now + min(int64(minBackoff)<<min(j.Failures, 32), maxBackoff)
	j.Failures++
	id, retries := j.ID(), tx.Map(RetriesTable)
	for retries.Has(append(KeyBefore(j.Due), id[:]...)) { // an equal job has the same ID
		j.Due++
	}
	key := append(KeyBefore(j.Due), id[:]...)
	retries.Put(key, j.encodeValue())
	return key
}

// WrittenAt returns the transaction that scheduled a job that Next returned, or last postponed it.
func (j Job) WrittenAt() ledger.Seqno { return j.version }

// FirstDue returns the earliest job of both tables, nil if none is due at a time.
func FirstDue(tx *kv.Tx, now int64) (first *Job) {
	for _, table := range []string{RetriesTable, Table} {
		if j, ok := Next(tx, table, nil); ok && j.Due <= now {
			first, now = &j, j.Due
		}
	}
	return first
}
