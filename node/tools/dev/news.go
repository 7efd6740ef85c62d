package dev

import (
	"bufio"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"concordat/node/tools/dev/sourcemap"
)

// Bounds of what is kept for the page. The oldest news make room.
const (
	maxNews      = 300
	maxNewsBytes = 32 << 20
	// longestPoll is how long a page waits for news. Then it asks again.
	longestPoll = 20 * time.Second
)

// piece is a request or a remark, as it came.
type piece struct {
	at     time.Time
	remark string
	event  *Event
	maps   *sourcemap.Files // of the application at that time
}

func (p *piece) size() int {
	n := len(p.remark)
	if e := p.event; e != nil {
		n += len(e.Path) + len(e.Answer)
		for _, l := range e.Lines {
			n += len(l.Text)
		}
		if e.Failure != nil && e.Failure.Trace != nil {
			n += len(*e.Failure.Trace)
		}
	}
	return n
}

// news keeps the newest pieces, and wakes those who wait for more. Its zero value is empty.
type news struct {
	mu    sync.Mutex
	list  []piece
	first int // number of list[0]
	bytes int
	more  chan struct{} // closed by the next piece; nil while nobody waits
}

func (n *news) add(p piece) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.list, n.bytes = append(n.list, p), n.bytes+p.size()
	for len(n.list) > maxNews || n.bytes > maxNewsBytes && len(n.list) > 1 {
		n.bytes -= n.list[0].size()
		n.list[0] = piece{}
		n.list, n.first = n.list[1:], n.first+1
	}
	if n.more != nil {
		close(n.more)
		n.more = nil
	}
}

// after returns the pieces from a number on, and the number of the first of them. If there are
// none, it waits for one.
func (n *news) after(ctx context.Context, from int) (list []piece, first int) {
	ctx, cancel := context.WithTimeout(ctx, longestPoll)
	defer cancel()
	for {
		n.mu.Lock()
		if end := n.first + len(n.list); from < end {
			first = max(from, n.first)
			list = append(list, n.list[first-n.first:]...)
			n.mu.Unlock()
			return list, first
		}
		if n.more == nil {
			n.more = make(chan struct{})
		}
		more := n.more
		n.mu.Unlock()
		select {
		case <-more:
		case <-ctx.Done():
			return nil, from
		}
	}
}

type shownPiece struct {
	Number int       `json:"number"`
	Time   time.Time `json:"time"`
	Remark string    `json:"remark,omitempty"`
	Event  *Event    `json:"event,omitempty"`
	// Failure is the exception at the lines of the sources, and Line the text of the first one.
	Failure string `json:"failure,omitempty"`
	Line    string `json:"line,omitempty"`
	Refusal string `json:"refusal,omitempty"`
}

func (p *piece) shown(number int, dir string) shownPiece {
	s := shownPiece{Number: number, Time: p.at, Remark: p.remark, Event: p.event}
	if p.event == nil {
		return s
	}
	s.Refusal = refusal(p.event)
	if f := p.event.Failure; f != nil {
		s.Failure = failure(f, p.maps)
		s.Line = sourceLine(dir, s.Failure)
	}
	return s
}

// sourcePlace matches a file with line and column in a translated trace.
var sourcePlace = regexp.MustCompile(`([^\s()]+):(\d+):\d+`)

// sourceLine returns the line that the first place of a trace in the application's folder names; ""
// if there is none. Scripts write traces, so no other folder is read.
func sourceLine(dir, trace string) string {
	if dir == "" {
		return ""
	}
	for _, found := range sourcePlace.FindAllStringSubmatch(trace, -1) {
		name, err := filepath.Rel(dir, found[1])
		if err != nil || !filepath.IsLocal(name) {
			continue
		}
		number, err := strconv.Atoi(found[2])
		if err != nil {
			continue
		}
		if text := lineOf(dir, name, number); text != "" {
			return text
		}
	}
	return ""
}

func lineOf(dir, name string, number int) string {
	f, err := os.OpenInRoot(dir, name)
	if err != nil {
		return ""
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for ; number > 0; number-- {
		if !lines.Scan() {
			return ""
		}
	}
	return strings.TrimSpace(lines.Text())
}
