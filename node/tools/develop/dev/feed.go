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

	"concordat/node/tools/develop/dev/sourcemap"
)

// Bounds of the feed for the page. The oldest items are evicted.
const (
	maxFeedItems = 300
	maxFeedBytes = 32 << 20
	// longPollTimeout is how long a page waits for a new item. Then it polls again.
	longPollTimeout = 20 * time.Second
)

// feedItem is a request or a remark, as it came.
type feedItem struct {
	at     time.Time
	remark string
	event  *Event
	maps   *sourcemap.Files // of the application at that time
}

func (it *feedItem) sizeBytes() int {
	n := len(it.remark)
	if e := it.event; e != nil {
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

// activityFeed retains the newest items, and wakes the pages that wait for more. Its zero value is
// empty.
type activityFeed struct {
	mu      sync.Mutex
	list    []feedItem
	first   int // number of list[0]
	bytes   int
	changed chan struct{} // closed by the next item; nil while no page waits
}

func (f *activityFeed) append(item feedItem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list, f.bytes = append(f.list, item), f.bytes+item.sizeBytes()
	for len(f.list) > maxFeedItems || f.bytes > maxFeedBytes && len(f.list) > 1 {
		f.bytes -= f.list[0].sizeBytes()
		f.list[0] = feedItem{}
		f.list, f.first = f.list[1:], f.first+1
	}
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// waitFrom returns the items from a number on, and the number of the first of them. If there are
// none, it waits for one.
func (f *activityFeed) waitFrom(ctx context.Context, from int) (list []feedItem, first int) {
	ctx, cancel := context.WithTimeout(ctx, longPollTimeout)
	defer cancel()
	for {
		f.mu.Lock()
		if end := f.first + len(f.list); from < end {
			first = max(from, f.first)
			list = append(list, f.list[first-f.first:]...)
			f.mu.Unlock()
			return list, first
		}
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		changed := f.changed
		f.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, from
		}
	}
}

type renderedItem struct {
	Number int       `json:"number"`
	Time   time.Time `json:"time"`
	Remark string    `json:"remark,omitempty"`
	Event  *Event    `json:"event,omitempty"`
	// Failure is the exception at the lines of the sources, and Line the text of the first one.
	Failure string `json:"failure,omitempty"`
	Line    string `json:"line,omitempty"`
	Refusal string `json:"refusal,omitempty"`
}

func (it *feedItem) render(number int, dir string) renderedItem {
	s := renderedItem{Number: number, Time: it.at, Remark: it.remark, Event: it.event}
	if it.event == nil {
		return s
	}
	s.Refusal = formatErrorResponse(it.event)
	if f := it.event.Failure; f != nil {
		s.Failure = formatFailure(f, it.maps)
		s.Line = sourceLine(dir, s.Failure)
	}
	return s
}

// sourcePosition matches a file with line and column in a translated trace.
var sourcePosition = regexp.MustCompile(`([^\s()]+):(\d+):\d+`)

// sourceLine returns the line that the first position of a trace in the application's folder names;
// "" if there is none. Scripts write traces, so no other folder is read.
func sourceLine(dir, trace string) string {
	if dir == "" {
		return ""
	}
	for _, found := range sourcePosition.FindAllStringSubmatch(trace, -1) {
		name, err := filepath.Rel(dir, found[1])
		if err != nil || !filepath.IsLocal(name) {
			continue
		}
		number, err := strconv.Atoi(found[2])
		if err != nil {
			continue
		}
		if text := readLineAt(dir, name, number); text != "" {
			return text
		}
	}
	return ""
}

func readLineAt(dir, name string, number int) string {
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
