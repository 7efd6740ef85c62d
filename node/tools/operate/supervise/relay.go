package supervise

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"sync/atomic"
	"time"
)

// maxRelayedLine is the size at which a line is passed on in pieces.
const maxRelayedLine = 64 << 10

// relay drains a launcher's output into a log that never fails or blocks. `ego run` would die with
// the log's reader, and relays nothing more after one failed write.
type relay struct {
	input *os.File
	done  chan struct{}
	// endsWithReason is set while the last line is the one with which a node fails.
	endsWithReason atomic.Bool
}

func startRelay(log io.Writer) (*relay, error) {
	output, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	r := &relay{input: input, done: make(chan struct{})}
	go func() { // ends when all writers have
		defer close(r.done)
		defer output.Close()
		lines := bufio.NewReaderSize(output, maxRelayedLine)
		for {
			line, _ := lines.ReadSlice('\n')
			if len(line) == 0 {
				return
			}
			r.endsWithReason.Store(bytes.HasPrefix(line, []byte("concordat")))
			_, _ = log.Write(line)
		}
	}()
	return r, nil
}

// finish waits for the last lines, and reports whether they say why the node has ended.
func (r *relay) finish() (hasReason bool) {
	_ = r.input.Close() // only children have written
	select {
	case <-r.done:
	case <-time.After(pipeTimeout):
	}
	return r.endsWithReason.Load()
}
