// log.go keeps a program apart from the reader of its log, who may be slow, stuck or gone.

package outputs

import (
	"bytes"
	"context"
	"io"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// maxBatchDelay bounds the time for which a line about a request waits for others. The first
	// line after that long does not wait.
	maxBatchDelay = 20 * time.Millisecond
	// maxWriteBytes is what a pipe takes in one piece. So the lines of programs that share a pipe
	// do not mix, unless one is longer.
	maxWriteBytes = 4 << 10
	// maxPendingBytes bounds the waiting lines. Those about requests get only half of it.
	maxPendingBytes = 2 << 20
	// noticeInterval is the least time between two notices of dropped lines while others wait.
	noticeInterval = 10 * time.Second
	// failureMemory is how long a write that failed counts as a stall. Only the next line can show
	// whether the log works again, and that may not come for hours.
	failureMemory = time.Minute

	// Flush waits in rounds of flushStallTimeout, and gives up after one in which no write ends.
	// For the last round it keeps only the last lastWordsBytes.
	flushStallTimeout = 2 * time.Second
	flushRounds       = 3
	lastWordsBytes    = maxWriteBytes
)

// Log writes lines in order, on a goroutine that runs while some wait. No caller but that of Flush
// ever waits for I/O, or gets an error. When too many lines wait, those about requests are dropped
// first, and then the oldest. Lines that cannot be written are dropped too. The log says how many
// once it flows again.
//
// It is safe for concurrent use.
type Log struct {
	to     io.Writer
	urgent chan struct{} // ends the writer's wait for more lines about requests

	mu           sync.Mutex // guards the fields below, and is never held during a write
	pending      []logLine
	pendingBytes int
	hasWriter    bool          // its goroutine runs
	drained      chan struct{} // if set, the writer closes it when no line is left
	writes       uint64        // that have ended
	isStuck      bool          // Flush has given up, and no write has ended since
	waitingSince time.Time     // of the running write, or of the first in a row that have failed
	lastFailure  time.Time     // zero during a write, and after one that succeeded
	dropped      DroppedLines
	announced    uint64 // of the dropped lines
	lastNotice   time.Time
	notices      slog.Handler
	timestamps   timestampCache

	// Owned by the writer.
	batch     []logLine
	buffer    []byte
	isMidLine bool // a write has failed halfway
}

type logLine struct {
	text      []byte
	ofRequest bool
}

// DroppedLines counts the lines that a log has lost: those about requests, and the others.
type DroppedLines struct{ Requests, Others uint64 }

func (d *DroppedLines) add(line logLine) {
	if line.ofRequest {
		d.Requests++
	} else {
		d.Others++
	}
}

// NewLog writes to w. Call Flush before the process ends.
func NewLog(w io.Writer) *Log {
	l := &Log{to: w, urgent: make(chan struct{}, 1)}
	l.Text(slog.LevelInfo) // for notices
	return l
}

// Detach returns a Log over w, or w if that is one. If w is standard error, the Log also gets the
// lines of Go's own logger, and a closed pipe no longer ends the process.
func Detach(w io.Writer) *Log {
	if l, ok := w.(*Log); ok {
		return l
	}
	l := NewLog(w)
	if w == os.Stderr {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // children would inherit Ignore
		stdlog.SetOutput(l)
	}
	return l
}

// Destination returns the writer below the log.
func (l *Log) Destination() io.Writer { return l.to }

// Write implements io.Writer, and never fails. The text is kept or dropped as one line.
func (l *Log) Write(text []byte) (int, error) { return lineWriter{log: l}.Write(text) }

// enqueue takes over a line, and wakes the writer. The caller holds mu.
func (l *Log) enqueue(line logLine) {
	switch size := l.pendingBytes + len(line.text); {
	case line.ofRequest && size > maxPendingBytes/2:
		l.dropped.add(line)
		return
	case size > maxPendingBytes:
		l.shed(maxPendingBytes / 2)
	}
	l.pending, l.pendingBytes = append(l.pending, line), l.pendingBytes+len(line.text)
	if !l.hasWriter {
		l.hasWriter = true
		go l.runWriter()
	} else if !line.ofRequest || l.pendingBytes >= maxPendingBytes/32 {
		l.wakeWriter()
	}
}

func (l *Log) wakeWriter() {
	select {
	case l.urgent <- struct{}{}:
	default: // an earlier signal still waits
	}
}

// shed drops waiting lines down to a size: those about requests, and then the oldest others. The
// newest line stays, since it may say why the program ends. The caller holds mu.
func (l *Log) shed(size int) {
	for _, ofRequest := range []bool{true, false} {
		left := len(l.pending)
		l.pending = slices.DeleteFunc(l.pending, func(line logLine) bool {
			if left--; l.pendingBytes <= size || left == 0 || line.ofRequest != ofRequest {
				return false
			}
			l.pendingBytes -= len(line.text)
			l.dropped.add(line)
			return true
		})
	}
}

// runWriter ends when no line has come for maxBatchDelay, or at a Flush.
func (l *Log) runWriter() {
	for hasWaited := false; ; {
		more, ends := l.takeBatch(hasWaited)
		switch {
		case ends:
			return
		case more:
			l.writeBatch()
		default:
			select {
			case <-l.urgent:
			case <-time.After(maxBatchDelay):
			}
		}
		hasWaited = !more
	}
}

// takeBatch moves the lines of one write to the batch. Without any, it decides whether the writer
// ends.
func (l *Log) takeBatch(hasWaited bool) (more, ends bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.urgent: // its lines are seen now
	default:
	}
	n, size := 0, 0
	for n < len(l.pending) && (n == 0 || size+len(l.pending[n].text) <= maxWriteBytes) {
		n, size = n+1, size+len(l.pending[n].text)
	}
	l.batch = append(l.batch[:0], l.pending[:n]...)
	clear(l.pending[:n])
	l.pending, l.pendingBytes = l.pending[n:], l.pendingBytes-size
	if n > 0 {
		if l.stallAge() == 0 {
			l.waitingSince = time.Now()
		}
		l.lastFailure = time.Time{}
		return true, false
	}
	if !hasWaited && l.drained == nil {
		return false, false
	}
	if l.drained != nil {
		close(l.drained)
	}
	l.hasWriter, l.drained = false, nil
	return false, true
}

func (l *Log) writeBatch() {
	l.buffer = l.buffer[:0]
	if l.isMidLine {
		l.buffer = append(l.buffer, '\n')
	}
	for _, line := range l.batch {
		l.buffer = append(l.buffer, line.text...)
	}
	n, err := l.to.Write(l.buffer)
	if n > 0 {
		l.isMidLine = err != nil && l.buffer[n-1] != '\n'
	}
	if notices, lines := l.recordWrite(len(l.buffer)-n, err); lines > 0 {
		r := slog.NewRecord(time.Now(), slog.LevelWarn,
			"lines of this log were dropped: its reader or its disk did not take them", 0)
		r.AddAttrs(slog.Uint64("lines", lines))
		_ = notices.Handle(context.Background(), r) // at every level; it cannot fail
	}
	if cap(l.buffer) > 2*maxWriteBytes {
		l.buffer = nil
	}
}

// recordWrite counts the lines in the bytes that were not written. After a write that succeeded, it
// returns the number of dropped lines to announce now.
func (l *Log) recordWrite(unwritten int, err error) (notices slog.Handler, lines uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes, l.isStuck = l.writes+1, false
	if err != nil {
		l.lastFailure = time.Now()
	} else {
		l.waitingSince = time.Time{}
	}
	for i := len(l.batch) - 1; i >= 0 && unwritten > 0; i-- {
		unwritten -= len(l.batch[i].text)
		l.dropped.add(l.batch[i])
	}
	lines = l.dropped.Requests + l.dropped.Others - l.announced
	if lines == 0 || err != nil || len(l.pending) > 0 && time.Since(l.lastNotice) < noticeInterval {
		return nil, 0
	}
	l.announced, l.lastNotice = l.announced+lines, time.Now()
	return l.notices, lines
}

// stallAge returns for how long the log has taken no line although it got some. The caller holds
// mu.
func (l *Log) stallAge() time.Duration {
	isForgotten := !l.lastFailure.IsZero() && time.Since(l.lastFailure) > failureMemory
	if l.waitingSince.IsZero() || isForgotten {
		return 0
	}
	return max(time.Since(l.waitingSince), 1)
}

// Flush waits until all lines are written, but only for seconds: a stuck reader gets nothing more,
// and a slow one only the last lines.
func (l *Log) Flush() {
	drained, writes := l.requestDrain()
	if drained == nil {
		return
	}
	for round := 1; round <= flushRounds; round++ {
		select {
		case <-drained:
			return
		case <-time.After(flushStallTimeout):
		}
		if !l.checkProgress(&writes, round == flushRounds-1) {
			return
		}
	}
}

// requestDrain returns a channel that the writer closes when it has ended, or nil if waiting has no
// use.
func (l *Log) requestDrain() (drained <-chan struct{}, writes uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasWriter || l.isStuck {
		return nil, 0
	}
	if l.drained == nil {
		l.drained = make(chan struct{})
	}
	l.wakeWriter()
	return l.drained, l.writes
}

// checkProgress reports whether a write has ended since an earlier count, which it updates.
func (l *Log) checkProgress(writes *uint64, isLate bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isStuck, *writes = l.writes == *writes, l.writes
	if isLate {
		l.shed(lastWordsBytes)
	}
	return !l.isStuck
}

// lineWriter takes lines of one kind.
type lineWriter struct {
	log       *Log
	ofRequest bool
}

func (w lineWriter) Write(text []byte) (int, error) {
	line := logLine{bytes.Clone(text), w.ofRequest}
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	w.log.enqueue(line)
	return len(text), nil
}
