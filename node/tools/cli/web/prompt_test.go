package web

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	_ "concordat/tests/fixture/watchdog"
)

// TestOnlyYesSigns: any other line, an empty one too, or a closed page means no. Without a question
// a line is for others.
func TestOnlyYesSigns(t *testing.T) {
	asked := make(chan string, 9)
	q := &signingPrompt{print: func(text string) { asked <- text }}
	if q.handleLine("yes") {
		t.Error("an answer without a question was taken")
	}
	for line, want := range map[string]error{
		"yes": nil, " yes ": nil, "": errDeclined, "y": errDeclined, "yes please": errDeclined,
	} {
		done := make(chan error, 1)
		go func() { done <- q.confirmSigning(t.Context(), "vote") }()
		<-asked
		if !q.handleLine(line) || q.handleLine(line) {
			t.Errorf("%q: the question takes one line", line)
		}
		if err := <-done; !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", line, err, want)
		}
		if want != nil {
			<-asked // that it was not signed
		}
	}
	closed, end := context.WithCancel(t.Context())
	end()
	if err := q.confirmSigning(closed, "vote"); !errors.Is(err, errDeclined) ||
		q.handleLine("yes") {
		t.Errorf("a closed page: %v", err)
	}
}

// TestYesConfirmsOnlyTheDisplayedPrompt: a page takes its question back, and asks another one.
func TestYesConfirmsOnlyTheDisplayedPrompt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, done := &signingPrompt{print: func(string) {}}, make(chan error, 1)
		page, closed := context.WithCancel(t.Context())
		go func() { done <- q.confirmSigning(page, "harmless") }()
		synctest.Wait()
		closed()
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("the question made room for another one")
		}
		if !q.handleLine("yes") || !errors.Is(<-done, errDeclined) {
			t.Error("a yes counted for a page that is gone")
		}
	})
}
